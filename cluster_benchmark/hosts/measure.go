package hosts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/profile"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// placement returns the host of each node. The clients are beside node 1. If they write at a
// follower, node 2 leads, and so that one gets the first host.
func (c *Cluster) placement(s setting.Scenario) []*host {
	placed := slices.Clone(c.hosts)
	if s.Forwards() {
		placed[0], placed[1] = placed[1], placed[0]
	}
	return placed
}

// links returns the addresses of the nodes, and how they are started. A node that joins shares the
// last host.
func (c *Cluster) links(placed []*host, program string) (links []target.Link) {
	add := func(h *host, offset int) {
		link := target.Link{Listen: h.address(offset), Address: h.address(offset), Clients: h.address(offset + 1)}
		if h != placed[0] {
			link.Launch = []string{Suite, LaunchCommand, strconv.Itoa(slices.Index(c.hosts, h)), program}
		}
		links = append(links, link)
	}
	for _, h := range placed {
		add(h, 0)
	}
	add(c.hosts[len(c.hosts)-1], portsPerNode)
	return links
}

// Measure is [measure.Command.Measure] on the hosts. The command, and the program for its nodes,
// are [Suite] or have been installed.
func (c *Cluster) Measure(ctx context.Context, command measure.Command, nodes string, q measure.Request) (*result.Result, error) {
	if err := c.probeFor(ctx, &q); err != nil {
		if ctx.Err() != nil {
			return nil, nil
		}
		return nil, err
	}
	planned := result.Seconds(q.Duration)
	for repeats := 0; ; repeats++ {
		q.Duration = c.Duration(q.Scenario, planned).Seconds()
		silences := c.silences.Load()
		c.Show(q.Label() + "  starting")
		one, err := c.measureOnce(ctx, command, nodes, q)
		switch {
		case ctx.Err() != nil, c.alive.Err() != nil, repeats == repeatsMax:
			return one, err
		case c.silences.Load() != silences && suffersFromOutage(one, err):
			c.Tell(fmt.Sprintf("Measuring %s again, since nodes can't be started or stopped while a host is silent.", q.Scenario.Target))
		case err != nil || one == nil || !c.learnLength(&q, one, planned):
			return one, err
		}
		if err := discard(one); err != nil {
			return nil, err
		}
	}
}

// repeatsMax bounds how often one measurement is made again.
const repeatsMax = 3

// suffersFromOutage reports whether a measurement may have depended on the user's connection: it
// did not finish, or has an event that starts a node. A violation of safety is never put down to
// that.
func suffersFromOutage(one *result.Result, err error) bool {
	if one == nil {
		return err != nil && !errors.Is(err, measure.ErrUnsupported)
	}
	if one.Safety != nil && len(one.Safety.Reasons) > 0 {
		return false
	}
	return err != nil || !one.OK() || one.Event == setting.EventLeaderKill || one.Event == setting.EventSnapshot
}

// discard removes the profiles of a result, which may be nil, so that the next one can have their
// names.
func discard(one *result.Result) (err error) {
	for _, name := range cmp.Or(one, new(result.Result)).ProfileFiles {
		err = errors.Join(err, os.Remove(name))
	}
	return err
}

// round is the measurements of one scenario on all targets, which follow each other directly.
type round struct {
	scenario setting.Scenario // without a target
	number   int
}

// probeFor measures the floor anew when a round begins, since networks and disks drift.
func (c *Cluster) probeFor(ctx context.Context, q *measure.Request) error {
	next := round{q.Scenario, q.Round}
	next.scenario.Target = ""
	if next == c.probed {
		return nil
	}
	c.probed = next
	c.Show("measuring round trips and disks")
	return c.probe(ctx)
}

func (c *Cluster) measureOnce(ctx context.Context, command measure.Command, nodes string, q measure.Request) (*result.Result, error) {
	placed, wanted := c.placement(q.Scenario), q.Profiles
	q.Dir, q.Links = dataDir, c.links(placed, nodes)
	q.Profiles = profile.Files{CPU: inDataDir(wanted.CPU), Trace: inDataDir(wanted.Trace)}
	if _, err := c.loads(); err != nil {
		return nil, err
	}
	if _, err := c.askAll(request{Op: opMeter}); err != nil {
		return nil, err
	}
	r, failure := c.call(&task{
		request: request{Op: opMeasure, Command: append([]string{command.Path}, command.Args...), Measure: q},
		stopped: ctx, aborted: c.alive, note: func(text []byte) { c.Show(string(text)) },
	}, placed[0])
	recorded, lost := c.stopMeters()
	one, err := c.collect(r.Data, placed, wanted)
	if one != nil && lost == nil {
		c.addPauses(one, placed, recorded)
	}
	if err = cmp.Or(err, lost); err == nil {
		_, err = c.askAll(request{Op: opEmpty})
	}
	if troubled := failure != nil || (one != nil && !one.OK()); troubled && err == nil && ctx.Err() == nil {
		// If the network is the cause, all later measurements would fail too, and blame their
		// libraries.
		_, err = c.roundTrips(c.alive)
	}
	return one, cmp.Or(err, failure)
}

// inDataDir returns the path of a profile on the hosts.
func inDataDir(name string) string {
	if name == "" {
		return ""
	}
	return path.Join(dataDir, filepath.Base(name))
}

// askAll returns each host's reply. It works after an interruption too, whose result is still
// wanted.
func (c *Cluster) askAll(q request) ([]reply, error) {
	replies := make([]reply, len(c.hosts))
	return replies, c.each(c.alive, func(ctx context.Context, h *host) (err error) {
		replies[slices.Index(c.hosts, h)], err = c.ask(ctx, h, q)
		return err
	})
}

// loads returns each host's load since the last call.
func (c *Cluster) loads() ([]reply, error) { return c.askAll(request{Op: opLoad}) }

// collect decodes a result, which may be missing, and adds what is known of the hosts.
func (c *Cluster) collect(line []byte, placed []*host, profiles profile.Files) (*result.Result, error) {
	if len(line) == 0 {
		return nil, nil
	}
	one := new(result.Result)
	if err := json.Unmarshal(line, one); err != nil {
		return nil, placed[0].blame(err)
	}
	if len(one.NodeDetails) != len(placed) {
		return nil, placed[0].blame(fmt.Errorf("a result of %d nodes, want %d", len(one.NodeDetails), len(placed)))
	}
	loads, err := c.loads()
	one.Floor = micros(c.floor(one.Key))
	one.Disturbance = cmp.Or(one.Disturbance, new(result.Disturbance))
	one.Disturbance.Others = nil // it was calculated as if all nodes ran on one machine
	for i, h := range placed {
		n := &one.NodeDetails[i]
		n.Host, n.Address = h.Name, h.address(1)
		n.Machine = h.machine
		n.RoundTrip, n.Sync = micros(h.roundTrip), micros(h.sync)
		if at := slices.Index(c.hosts, h); err != nil || loads[at].Load.Seconds == 0 {
			one.LoadUnknown = true
		} else {
			worst := one.Disturbance
			n.Stolen, n.Others = &loads[at].Load.Stolen, c.others(at, loads)
			worst.Stolen = max(worst.Stolen, *n.Stolen)
			if n.Others != nil && (worst.Others == nil || *n.Others > *worst.Others) {
				worst.Others = n.Others
			}
		}
		one.Places = append(one.Places, n.Place())
	}
	for i := 0; i < len(one.ProfileFiles) && err == nil; i++ {
		one.ProfileFiles[i], err = c.fetch(one.ProfileFiles[i], profiles)
	}
	return one, err
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// fetch copies a profile from the host that wrote it to the directory for its kind, and returns its
// new path.
func (c *Cluster) fetch(name string, wanted profile.Files) (string, error) {
	beside := map[string]string{profile.CPUExtension: wanted.CPU, profile.TraceExtension: wanted.Trace}[path.Ext(name)]
	if beside == "" {
		return "", fmt.Errorf("profile %q was not requested", name)
	}
	replies, err := c.askAll(request{Op: opGet, Path: name})
	if err != nil {
		return "", err
	}
	at := slices.IndexFunc(replies, func(r reply) bool { return len(r.Data) > 0 })
	if at < 0 {
		return "", fmt.Errorf("no host has the profile %q", name)
	}
	file, err := os.OpenFile(filepath.Join(filepath.Dir(beside), filepath.Base(name)), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return "", err
	}
	_, err = file.Write(replies[at].Data)
	return file.Name(), errors.Join(err, file.Close())
}
