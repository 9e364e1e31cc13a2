package replicated

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

var seeds = flag.Int("seeds", 40, "the number of histories of TestFaults")

// TestFaults runs two Managers on the stand-in engine. No pod may see stale data, and the volume must heal when the faults end.
func TestFaults(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, seed)
				c.heal()
				for range 3 {
					c.locked(func() { c.flaky = true })
					for range 12 {
						c.fault()
						c.pass(time.Duration(c.intN(1<<c.intN(8))) * tick)
					}
					c.heal()
				}
			})
		})
	}
}

func TestAcceptedLossOpensAHalfResyncedCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		c.heal()
		c.locked(func() {
			c.cut = true
			c.drop()
		})
		c.pass(5 * time.Second)
		c.locked(func() { c.cut = false })
		for half := false; !half; c.pass(tick) {
			c.locked(func() {
				half = c.d[b].Disk == drbd.Inconsistent
				if half {
					c.machines[a].powerOff()
					c.acceptLoss(b)
					c.machines[b].waits = true
					c.d[b].has = true
				}
			})
		}
		c.pass(5 * time.Second)
		if c.machines[b].writes == 0 {
			t.Fatal("the pod has not written")
		}
		c.heal()
	})
}

func TestAPodKeepsWritingWhileItsVolumeChangesAddresses(t *testing.T) {
	for seed := range uint64(*seeds) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, seed)
			c.heal()
			for _, step := range []struct {
				encryption copies.Encryption
				link       string
			}{
				{copies.Switching, "10.42.0.0 10.42.1.0"},
				{copies.SwitchFailed, "10.0.0.1 10.0.0.2"},
				{copies.Encrypted, "10.42.0.0 10.42.1.0"},
			} {
				c.locked(func() { c.setEncryption(step.encryption) })
				for range 100 {
					c.pass(tick)
					c.locked(func() {
						// The leader would move the pod away from a copy that is not usable.
						if !c.machines[a].open || !c.d[a].Primary || !c.record.Spec.Usable(nodes[a], ready) {
							t.Fatalf("%q: the pod has lost its volume", step.encryption)
						}
					})
				}
				c.locked(func() {
					link := fmt.Sprint(c.links[a].Local.Addr(), c.links[a].Peer.Addr())
					if link != step.link || c.d[a].Connection != drbd.Connected || c.record.Spec.Health(ready).Health != copies.Healthy {
						t.Fatalf("%q: the link is %s, and the record is %+v", step.encryption, link, c.record.Spec)
					}
				})
			}
		})
	}
}

func TestTheNoteOfAVanishedDeviceFreesItsPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		c.machines[b].dir = t.TempDir()
		testkit.Must(t, os.WriteFile(filepath.Join(c.machines[b].dir, "earlier"), []byte(`{"minor": 17000}`), 0o600))
		c.heal()
	})
}

// A failed Close gives the pod a Warning.
func TestTheFirstCloseDemotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		c.heal()
		m := c.machines[a]
		c.locked(func() {
			m.waits = false
			m.open = false
		})
		c.pass(5 * time.Second)
		c.locked(func() {
			if c.d[a].Primary || m.failedCloses > 0 {
				t.Errorf("primary: %t, after %d failed calls of Close", c.d[a].Primary, m.failedCloses)
			}
		})
	})
}

// unreadableEngine cannot report the status of its devices.
type unreadableEngine struct{ Engine }

func (unreadableEngine) Status() (map[int]drbd.Status, error) { return nil, os.ErrPermission }

func TestCloseFailsWhileTheStatusIsUnreadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		dir := t.TempDir()
		testkit.Must(t, os.WriteFile(filepath.Join(dir, "volume"), []byte(`{"minor": 17000}`), 0o600))
		manager, err := Open(Config{Node: nodes[a], Dir: dir, Engine: unreadableEngine{}, Log: slog.New(slog.DiscardHandler)})
		testkit.Must(t, err)
		manager.Images = &process{machine: c.machines[a], side: &side{standIn: c.standIn, ctx: t.Context()}}
		if err := manager.Close(t.Context(), "volume"); !errors.Is(err, os.ErrPermission) {
			t.Errorf("Close returned %v, although the device may still be a primary", err)
		}
	})
}

// cluster is two machines, and servers with one record. Its lock is the stand-in's.
type cluster struct {
	*standIn
	t              *testing.T
	random         *rand.Rand
	record, backup *copies.VolumeCopies
	machines       [2]*machine
	// flaky makes requests and commands fail or kill the agent, before or after their effect.
	flaky   bool
	history strings.Builder
}

// machine implements API and Images for its agent.
type machine struct {
	*cluster
	i   int
	id  int64  // of the copy on the disk
	dir string // empty without power
	// kill ends the agent. It is nil without one.
	kill           func()
	isolated       bool
	handlerFailure error
	// A pod waits for the volume, or has it open.
	waits, open          bool
	writes, failedCloses int
}

func newCluster(t *testing.T, seed uint64) *cluster {
	c := &cluster{standIn: &standIn{pair: newPair()}, t: t, random: rand.New(rand.NewPCG(seed, 0))}
	c.record = &copies.VolumeCopies{Spec: copies.Spec{Mirror: &copies.Mirror{Primary: "a", Port: 17000},
		Copies: []copies.Copy{{Node: "a", ID: 1, State: copies.Current}, {Node: "b", ID: 2, State: copies.Stale}}}}
	c.record.Name = "volume"
	c.record.ResourceVersion = "1"
	c.machines = [2]*machine{{cluster: c, i: a, id: 1}, {cluster: c, i: b, id: 2}}
	go c.run(t.Context())
	t.Cleanup(func() {
		if t.Failed() {
			c.locked(func() { t.Logf("%s\nthe kernel: %+v", &c.history, c.d) })
		}
	})
	return c
}

func (c *cluster) locked(f func()) { c.change(f) }

func (c *cluster) intN(n int) (drawn int) {
	c.locked(func() { drawn = c.random.IntN(n) })
	return drawn
}

// tell needs the lock.
func (c *cluster) tell(format string, args ...any) {
	fmt.Fprintf(&c.history, "\n%s "+format, append([]any{time.Now().Format("04:05.0")}, args...)...)
}

// store needs the lock. Like a server, it ignores a write that changes nothing.
func (c *cluster) store(next copies.Spec) {
	if !reflect.DeepEqual(next, c.record.Spec) {
		revision, _ := strconv.Atoi(c.record.ResourceVersion)
		c.record = c.record.DeepCopy()
		c.record.Spec = next.Clone()
		c.record.ResourceVersion = strconv.Itoa(revision + 1)
		c.tell("record: %s %s %+v", next.Copies[a].State, next.Copies[b].State, *next.Mirror)
	}
}

func ready(string) bool { return true }

// name is the leader's change. It needs the lock.
func (c *cluster) name(i int) {
	if next := c.record.Spec.Clone(); !next.Mirror.Restored && next.NamePrimary(nodes[i]) {
		c.store(next)
	}
}

// setEncryption is the leader's change. It needs the lock.
func (c *cluster) setEncryption(e copies.Encryption) {
	revision, _ := strconv.Atoi(c.record.ResourceVersion)
	c.record = c.record.DeepCopy()
	c.record.SetEncryption(e)
	c.record.ResourceVersion = strconv.Itoa(revision + 1)
}

// acceptLoss is a person's change. It needs the lock.
func (c *cluster) acceptLoss(i int) {
	next := c.record.Spec.Clone()
	next.On(nodes[i]).Size = 1
	next.AcceptLoss(nodes[i], c.record.ResourceVersion)
	c.store(next)
	c.backup = nil
}

func (c *cluster) fault() {
	m := c.machines[c.intN(2)]
	faults := []struct {
		name string
		do   func()
	}{
		{"loses its power", m.powerOff},
		{"loses its agent", m.endAgent},
		{"starts", m.start}, {"starts", m.start}, {"starts", m.start},
		{"loses the link", func() {
			c.cut = true
			c.drop()
		}},
		{"has the link", func() { c.cut = false }},
		{"loses the servers", func() { m.isolated = true }},
		{"has the servers", func() { m.isolated = false }},
		{"is named, and gets a pod", func() {
			c.name(m.i)
			m.waits = m.dir != ""
		}},
		{"is named, and gets a pod", func() {
			c.name(m.i)
			m.waits = m.dir != ""
		}},
		{"ends its pod", func() {
			m.waits = false
			m.open = m.open && c.d[m.i].Frozen
		}},
		{"has a disk error", func() {
			if c.d[m.i].Disk > drbd.Diskless {
				c.failDisk(m.i)
			}
		}},
		{"is replaced", func() {
			if next := c.record.Spec.Clone(); next.Usable(nodes[1-m.i], ready) && next.Replace(nodes[m.i], nodes[m.i], c.record.ResourceVersion) {
				c.store(next)
				c.backup = nil
			}
		}},
		{"sees the encryption change", func() {
			if c.record.Encryption().UsesTunnel() {
				c.setEncryption(copies.Unencrypted)
			} else {
				c.setEncryption(copies.Switching)
			}
		}},
		{"sees a backup or its restore", func() {
			if c.backup == nil {
				c.backup = c.record
				return
			}
			next := c.backup.Spec.Clone()
			next.Mirror.Restored = true
			c.backup = nil
			c.store(next)
		}},
	}
	f := faults[c.intN(len(faults))]
	c.locked(func() {
		c.tell("%s %s", nodes[m.i], f.name)
		f.do()
	})
}

// pass lets the pods write for a while.
func (c *cluster) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); sleep.For(c.t.Context(), tick) {
		c.locked(func() {
			var wrote int
			for i, m := range c.machines {
				if !m.open {
					continue
				}
				done, stale := c.write(i)
				if done {
					m.writes++
					wrote++
				}
				if stale || wrote > 1 {
					c.t.Fatalf("%s: %s has stale data, or is a second writer", time.Now().Format("04:05.0"), nodes[i])
				}
			}
		})
	}
}

// heal ends the faults, and acts as the leader until a pod writes to two Current copies.
func (c *cluster) heal() {
	c.locked(func() {
		c.tell("the faults end")
		c.flaky = false
		c.cut = false
		for _, m := range c.machines {
			m.isolated = false
			m.writes = 0
			m.start()
		}
	})
	end := time.Now().Add(2 * time.Minute)
	for healthy := false; !healthy; c.pass(time.Second) {
		c.locked(func() {
			for i, m := range c.machines {
				if c.record.Spec.PeerOf(nodes[i]).Problem == newerPeerText+nodes[i] {
					c.acceptLoss(i) // this advice must lose nothing
				}
				spec := &c.record.Spec
				if !spec.Serves(spec.Mirror.Primary) {
					c.name(i)
				}
				m.waits = spec.Leads(nodes[i]) && spec.Serves(nodes[i]) && c.d[i].Disk > drbd.Diskless
				if !m.waits && !c.d[i].Frozen {
					m.open = false
				}
				healthy = healthy || m.open && m.writes > 0 && c.d[i].Connection == drbd.Connected &&
					spec.Health(ready) == copies.Verdict{Health: copies.Healthy}
			}
			if time.Now().After(end) {
				c.t.Fatalf("the volume has not healed: %+v", c.record.Spec)
			}
		})
	}
}

// powerOff needs the lock.
func (m *machine) powerOff() {
	m.endAgent()
	m.cutPower(m.i)
	m.dir = ""
	m.waits = false
	m.open = false
}

// endAgent needs the lock.
func (m *machine) endAgent() {
	if m.kill != nil {
		m.kill()
		m.kill = nil
	}
}

// start boots the machine, and starts an agent. It needs the lock.
func (m *machine) start() {
	if m.kill != nil {
		return
	}
	if m.dir == "" {
		m.dir = m.t.TempDir()
	}
	ctx, kill := context.WithCancel(m.t.Context())
	agent := &process{machine: m, side: &side{m.standIn, ctx, m.i, int(m.record.Spec.Mirror.Port)}}
	addresses := Addresses{Default: netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + m.i)}), Tunnel: netip.AddrFrom4([4]byte{10, 42, byte(m.i), 0})}
	manager, err := Open(Config{Node: nodes[m.i], Addresses: addresses, Dir: m.dir,
		Engine: agent, CheckHandler: m.checkHandler, API: agent, Log: slog.New(slog.DiscardHandler)})
	testkit.Must(m.t, err)
	m.kill = kill
	manager.Images = agent
	var group sync.WaitGroup
	m.t.Cleanup(group.Wait)
	group.Go(func() { manager.Run(ctx) })
	group.Go(func() { agent.watch(ctx, manager) })
	group.Go(func() { agent.mount(ctx, manager) })
}

// process is one life of an agent.
type process struct {
	*machine
	side *side
}

// alive calls f under the lock, unless the agent was killed.
func (p *process) alive(f func()) (err error) {
	p.locked(func() {
		err = p.side.ctx.Err()
		if err == nil {
			f()
		}
	})
	return err
}

// failpoint returns an error, now and then, and may kill the agent.
func (p *process) failpoint(where string) error {
	var failed error
	killed := p.alive(func() {
		if n := p.random.IntN(40); p.flaky && n < 3 {
			failed = errors.New("a failpoint")
			if n == 0 {
				p.tell("%s is killed %s", nodes[p.i], where)
				p.endAgent()
			}
		}
	})
	return errors.Join(killed, failed)
}

func (p *process) watch(ctx context.Context, manager *Manager) {
	for last := ""; sleep.For(ctx, tick*time.Duration(1+p.intN(5))); {
		if record, err := p.Get(ctx, ""); err == nil && record.ResourceVersion != last {
			if p.renew(ctx, manager, record.Spec.On(nodes[p.i]).ID) == nil {
				last = record.ResourceVersion
				manager.Keep(record)
			}
		}
	}
}

// renew erases a copy that was replaced, as package sized does.
func (p *process) renew(ctx context.Context, manager *Manager, id int64) error {
	var same bool
	p.locked(func() { same = p.id == id })
	if same {
		return nil
	}
	if err := errors.Join(p.Abort(""), manager.Drop(ctx, "volume")); err != nil {
		return err
	}
	return p.alive(func() {
		p.cutPower(p.i) // the agent may not have known the device
		p.id = id
		p.d[p.i] = device{stored: drbd.Inconsistent}
	})
}

// mount does what package sized does.
func (p *process) mount(ctx context.Context, manager *Manager) {
	for sleep.For(ctx, minRetryDelay) {
		var waits, open bool
		p.locked(func() {
			waits = p.waits
			open = p.open
		})
		if !waits && !open {
			if manager.Close(ctx, "volume") != nil { // it is repeated
				p.locked(func() { p.failedCloses++ })
			}
		} else if !open {
			_, err := manager.Open(ctx, "volume")
			_ = p.alive(func() { p.open = p.waits && err == nil })
		}
	}
}

func (p *process) Status() (map[int]drbd.Status, error) { return p.side.Status() }

func (p *process) Calls() ([]drbd.Call, error) { return p.side.Calls() }

func (p *process) Do(command drbd.Command, r drbd.Resource) error {
	if err := p.failpoint("before " + string(command)); err != nil {
		return err
	}
	_ = p.alive(func() {
		if command == drbd.Abandon && p.open {
			p.t.Error("the lost writes of a living pod have succeeded")
		}
	})
	err := p.side.Do(command, r)
	p.locked(func() { p.tell("%s: %s: %v", nodes[p.i], command, err) })
	return errors.Join(err, p.failpoint("after "+string(command)))
}

func (p *process) Get(context.Context, string) (record *copies.VolumeCopies, err error) {
	err = errors.New("no server answers")
	_ = p.alive(func() {
		if !p.isolated {
			record = p.record.DeepCopy()
			err = nil
		}
	})
	return record, err
}

// Update may land long after its caller has given up.
func (p *process) Update(ctx context.Context, record *copies.VolumeCopies) error {
	if _, err := p.Get(ctx, ""); err != nil {
		return err
	}
	delay := tick / 10
	if p.failpoint("during a write") != nil {
		delay = time.Duration(p.intN(150)) * tick
	}
	landed := inBackground(func() (err error) {
		sleep.For(p.t.Context(), delay)
		p.locked(func() {
			if record.ResourceVersion != p.record.ResourceVersion {
				err = apierrors.NewConflict(copies.Resource.GroupResource(), record.Name, errors.New("it has changed"))
			} else if err = copies.CheckAgentWrite(p.record, &record.Spec, nodes[p.i]); err != nil {
				p.t.Errorf("a server refuses %+v: %v", record.Spec, err)
			} else {
				p.store(record.Spec)
			}
		})
		return err
	})
	select {
	case err := <-landed:
		return errors.Join(err, p.failpoint("after a write"))
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *process) ImagePath(string) string { return "image" }

func (p *process) Used(string) (used bool) {
	p.locked(func() { used = p.waits || p.open })
	return used
}

func (p *process) Abort(string) error {
	return p.alive(func() {
		p.waits = false
		p.open = false
	})
}
