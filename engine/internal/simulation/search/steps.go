package search

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec"
)

// step is an edge of the search: something that happens to the cluster. i and j are positions of
// nodes. A kind of step uses only those fields that its words name.
type step struct {
	kind      stepKind
	i, j, arg uint8
}

type stepKind uint8

const (
	stepTalk stepKind = iota
	stepSplit
	stepLane
	stepPacket
	stepShip
	stepCut
	stepWrite
	stepRead
	stepElect
	stepCampaign
	stepTimeout
	stepBeat
	stepWait
	stepLapse
	stepForget
	stepTransfer
	stepChange
	stepSnapshot
	stepPurge
	stepStall
	stepSync
	stepFlush
	stepCrash
	stepClose
	stepCopy
	stepBackup
	stepRestore
	stepInit
	stepTell
	stepAsk
	stepSettle
)

// stepKinds has the name of each kind in a replay, its words in a trace, and the bound that it
// counts against. In the words, $i and $j stand for nodes, and $n, $l and $m for the argument as a
// number, a lane or a membership.
var stepKinds = [...]struct {
	name, words string
	bound       bound
}{
	stepTalk:     {"talk", "$i and $j exchange all that they have to say", unbounded},
	stepSplit:    {"split", "$i and $j begin an exchange, $j receives first, and it pauses after turn $n", splits},
	stepLane:     {"lane", "$j receives only the $l lane from $i", packets},
	stepPacket:   {"packet", "$j receives one packet on the $l lane from $i", packets},
	stepShip:     {"ship", "$j receives a snapshot from $i", unbounded},
	stepCut:      {"cut", "the connections between $i and $j break", cuts},
	stepWrite:    {"write", "a client writes at $i", writes},
	stepRead:     {"read", "a client reads at $i", reads},
	stepElect:    {"elect", "an election timeout passes, and $i campaigns", elections},
	stepCampaign: {"campaign", "$i is asked to campaign", elections},
	stepTimeout:  {"timeout", "an election timeout passes", ticks},
	stepBeat:     {"beat", "a heartbeat interval passes at $i", ticks},
	stepWait:     {"wait", "more than half an election timeout passes at $i", ticks},
	stepLapse:    {"lapse", "$i hears nobody for more than an election timeout", ticks},
	stepForget:   {"forget", "$i is asked to forget its leader", ticks},
	stepTransfer: {"transfer", "$i is asked to transfer its leadership to $j", transfers},
	stepChange:   {"change", "$i is asked to change the membership to $m", changes},
	stepSnapshot: {"snapshot", "$i takes a snapshot and purges its log", purges},
	stepPurge:    {"purge", "$i is asked to purge its log", purges},
	stepStall:    {"stall", "the disk of $i stalls", stalls},
	stepSync:     {"sync", "the disk of $i completes one write", unbounded},
	stepFlush:    {"flush", "the disk of $i catches up", unbounded},
	stepCrash:    {"crash", "$i crashes and starts", crashes},
	stepClose:    {"close", "$i is closed and starts", closes},
	stepCopy:     {"copy", "the disk of $i is copied while it runs", copies},
	stepBackup:   {"backup", "$i is closed, its disk is copied, and it starts", copies},
	stepRestore:  {"restore", "$i crashes and starts from the copy of its disk", restores},
	stepInit:     {"init", "$i is given the first membership", inits},
	stepTell:     {"tell", "$i is told in another group that it went back", unbounded},
	stepAsk:      {"ask", "$i asks $j in another group for its highest group", asks},
	stepSettle:   {"settle", "all packets arrive, until the nodes are silent", unbounded},
}

// apply takes a step, whatever the bounds say.
func (r *run) apply(s step) {
	i, j := int(s.i), int(s.j)
	switch s.kind {
	case stepTalk:
		r.talk(i, j, deliveriesMax)
	case stepSplit:
		r.talk(i, j, int(s.arg))
	case stepLane:
		begin, end := r.network.span(r.queues[i][j], codec.Lane(s.arg))
		r.deliver(i, j, begin, end)
	case stepPacket:
		r.deliverOne(i, j, codec.Lane(s.arg))
	case stepShip:
		r.deliverOne(i, j, codec.LaneSnapshot)
	case stepSettle:
		r.settle()
	case stepCut:
		r.disconnect(i, j)
		r.disconnect(j, i)
	case stepTimeout:
		r.passTimeout()
	case stepElect:
		r.passTimeout()
		r.give(i, input{kind: inputCampaign})
	case stepCrash:
		r.noteCrash(i)
		r.restart(i, r.node(i).disk)
	case stepClose:
		r.restart(i, r.closed(i))
	case stepCopy:
		r.copies[i] = r.node(i).disk
	case stepBackup:
		r.copies[i] = r.closed(i)
		r.restart(i, r.copies[i])
	case stepRestore:
		r.restore(i)
	case stepInit:
		r.initialize(i)
	case stepAsk:
		r.askHighestGroup(i, j)
	default:
		r.applyToNode(i, s)
	}
	if r.trace != nil {
		r.trace.noteStep(r, s)
	}
}

// plainInputs has the steps that are nothing but one input without arguments.
var plainInputs = [len(stepKinds)]inputKind{
	stepCampaign: inputCampaign, stepBeat: inputHeartbeat, stepWait: inputWait, stepLapse: inputLapse,
	stepPurge: inputPurge, stepStall: inputStall, stepSync: inputFlushOne, stepFlush: inputFlush,
	stepForget: inputForget, stepTell: inputTell,
}

func (r *run) applyToNode(i int, s step) {
	switch s.kind {
	case stepWrite:
		// Each write has another value, or a log ID that is used twice would go unnoticed.
		r.written++
		r.give(i, input{kind: inputWrite, arg: uint32(r.written)})
	case stepRead:
		r.readNeeds[i] = uint8(r.logs.length(r.committed))
		r.give(i, input{kind: inputRead})
	case stepTransfer:
		r.give(i, input{kind: inputTransfer, peer: uint16(idOf(int(s.j)))})
	case stepChange:
		r.give(i, input{kind: inputChange, arg: uint32(s.arg)})
	case stepSnapshot:
		r.give(i, input{kind: inputSnapshot})
		r.give(i, input{kind: inputPurge})
	case stepLapse:
		r.unaware[i].offered = 0
		fallthrough
	case stepBeat, stepWait:
		r.noteWait(i)
		fallthrough
	default:
		r.give(i, input{kind: plainInputs[s.kind]})
	}
}

// words describes the step for a trace.
func (s step) words(c *cluster) string {
	text := strings.NewReplacer(
		"$i", fmt.Sprint("node ", s.i+1), "$j", fmt.Sprint("node ", s.j+1), "$n", fmt.Sprint(s.arg),
		"$l", map[codec.Lane]string{codec.LaneControl: "control", codec.LaneAppend: "append"}[codec.Lane(s.arg)],
	).Replace(stepKinds[s.kind].words)
	if s.kind == stepChange {
		text = strings.Replace(text, "$m", c.changes[s.arg].String(), 1)
	}
	return text
}

// operands returns the number of nodes that a kind of step names, and whether an argument follows.
func (k stepKind) operands() (nodes int, hasArg bool) {
	words := stepKinds[k].words
	for _, node := range []string{"$i", "$j"} {
		if strings.Contains(words, node) {
			nodes++
		}
	}
	return nodes, strings.Contains(words, "$n") || strings.Contains(words, "$l") || strings.Contains(words, "$m")
}

// String returns the step as [parseSteps] reads it: its name, a digit for each node, and the
// argument after a dot, as in "write2", "talk13" or "split21.3".
func (s step) String() string {
	nodes, hasArg := s.kind.operands()
	text := stepKinds[s.kind].name + fmt.Sprintf("%d%d", s.i+1, s.j+1)[:nodes]
	if hasArg {
		text += fmt.Sprint(".", s.arg)
	}
	return text
}

// parseSteps reads steps that are separated by spaces.
func parseSteps(text string, c *cluster) ([]step, error) {
	var steps []step
	for word := range strings.FieldsSeq(text) {
		s, ok := parseStep(word)
		nodes, _ := s.kind.operands()
		switch {
		case !ok:
			return nil, fmt.Errorf("%q is not a step", word)
		case int(max(s.i, s.j)) >= c.size() || (nodes == 2 && s.i == s.j):
			return nil, fmt.Errorf("step %s: want different nodes from 1 to %d", word, c.size())
		case s.kind == stepChange && int(s.arg) >= len(c.changes):
			return nil, fmt.Errorf("step %s: the scenario has %d changes, counted from 0", word, len(c.changes))
		}
		steps = append(steps, s)
	}
	return steps, nil
}

func parseStep(word string) (s step, ok bool) {
	head, arg, _ := strings.Cut(word, ".")
	name := strings.TrimRight(head, "0123456789")
	for kind := range stepKinds {
		if stepKinds[kind].name == name {
			s.kind = stepKind(kind)
		}
	}
	digits := slices.Concat([]byte(head[len(name):]), []byte("11"))
	s.i, s.j = digits[0]-'1', digits[1]-'1'
	if _, err := fmt.Sscan(arg, &s.arg); err != nil && arg != "" {
		return s, false
	}
	// Whatever was skipped or misread above makes the text differ.
	return s, s.String() == word
}
