package search

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/join"
	"github.com/millrace/millrace/internal/brief"
)

// entry is one entry of [Config].Join.
type entry struct {
	name      string
	addresses []string
	failure   string // why it has none
}

// answer is the answer at one address: that of a new node, or a failure.
type answer struct {
	node    codec.Incarnation
	failure string
	silent  bool
}

// place returns the node to which an entry leads. All its addresses must lead there, but for those
// of one kind, IPv4 or IPv6, if the node listens only on the other: for localhost, that is usual.
func (e *entry) place(answers map[string]answer) join.Place {
	var node codec.Incarnation
	var silent [2]string // by kind
	var answered [2]bool
	for _, address := range e.addresses {
		a, kind := answers[address], 0
		if strings.HasPrefix(address, "[") {
			kind = 1
		}
		switch {
		case a.silent:
			silent[kind] = a.failure
			continue
		case a.failure != "":
			return join.Place{Entry: e.name, Failure: a.failure}
		case answered != [2]bool{} && a.node != node:
			return join.Place{Entry: e.name, Failure: "several nodes answer there, each of which needs an entry of its own"}
		}
		node, answered[kind] = a.node, true
	}
	if answered[0] && silent[0] == "" || answered[1] && silent[1] == "" {
		return join.Place{Entry: e.name, Node: node}
	}
	return join.Place{Entry: e.name, Failure: cmp.Or(e.failure, silent[0], silent[1])}
}

// askedMax is how many addresses are asked at the same time.
const askedMax = 32

// eachAddress calls ask for each address once. It returns after all calls, which run at the same
// time.
func eachAddress(entries []entry, ask func(address string)) {
	var asked sync.WaitGroup
	slots := make(chan struct{}, askedMax)
	var all []string
	for _, e := range entries {
		all = append(all, e.addresses...)
	}
	slices.Sort(all)
	for _, address := range slices.Compact(all) {
		// Goroutine: asks at one address; awaited below.
		asked.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			ask(address)
		})
	}
	asked.Wait()
}

// lookUp finds the addresses of entries of [Config].Join. With literal set, each entry is its own
// address: the program's dial function may know names that DNS doesn't.
func lookUp(ctx context.Context, entries []string, literal bool) []entry {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	all := make([]entry, len(entries))
	var looked sync.WaitGroup
	for i, name := range entries {
		if literal {
			all[i] = entry{name: name, addresses: []string{name}}
			continue
		}
		// Goroutine: resolves one name; awaited below.
		looked.Go(func() {
			all[i].name = name
			host, port, _ := net.SplitHostPort(name) // checked by checkJoin
			hosts, err := net.DefaultResolver.LookupHost(ctx, host)
			if err != nil {
				all[i].failure = reasonOf(err)
			}
			for _, host := range hosts {
				all[i].addresses = append(all[i].addresses, net.JoinHostPort(host, port))
			}
		})
	}
	looked.Wait()
	return all
}

// reasonOf returns why an address does not answer, without repeating it.
func reasonOf(err error) string {
	var dns *net.DNSError
	var op *net.OpError
	switch {
	case errors.As(err, &dns):
		return dns.Err
	case errors.As(err, &op) && op.Err != nil:
		return strings.TrimPrefix(op.Err.Error(), "connect: ")
	case errors.Is(err, context.Canceled):
		return "not asked to the end"
	}
	return brief.Text(err.Error())
}
