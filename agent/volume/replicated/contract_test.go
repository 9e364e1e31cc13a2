package replicated

import (
	"context"
	"errors"
	"flag"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/testkit"
)

var realKernel = flag.Bool("drbd", false, "run the contract against this machine's DRBD, as make vm-volumes does")

const (
	a = 0
	b = 1
)

// contract is what the rules assume of DRBD. Each part begins with the primary a and the standby b, connected and equal.
var contract = map[string]func(*rig){
	"a primary without its peer writes only after a yes": func(r *rig) {
		write := r.freeze()
		r.asked(a, drbd.FencePeer).Answer(true)
		testkit.Must(r, r.end(write))
		r.reaches(a, "knows its peer to be Outdated", func(s drbd.Status) bool { return s.PeerDisk == drbd.Outdated && !s.Frozen })
	},
	"a primary stays frozen after a no, and asks again after a Disconnect": func(r *rig) {
		write := r.freeze()
		r.asked(a, drbd.FencePeer).Answer(false)
		r.waits(write)
		r.do(a, drbd.Disconnect)
		r.asked(a, drbd.FencePeer).Answer(true)
		testkit.Must(r, r.end(write))
	},
	"a standby is promoted only without its primary, and after a yes": func(r *rig) {
		r.fails(r.start(b, drbd.Promote))
		r.do(b, drbd.Disconnect)
		r.fails(r.promote(b, false))
		testkit.Must(r, r.end(r.promote(b, true)))
		testkit.Must(r, r.end(r.write(b)))
	},
	"a yes does not promote a disk that was attached anew": func(r *rig) {
		r.do(b, drbd.Disconnect, drbd.Remove, drbd.Attach)
		r.reaches(b, "is Consistent", func(s drbd.Status) bool { return s.Disk == drbd.Consistent && !s.Received })
		r.fails(r.promote(b, true))
	},
	"a resync begins only after a yes": func(r *rig) {
		r.goOnAlone()
		r.do(b, drbd.Connect)
		r.asked(b, drbd.BeforeResyncTarget).Answer(false)
		r.reaches(b, "is Outdated and alone", func(s drbd.Status) bool { return s.Disk == drbd.Outdated && s.Connection == drbd.StandAlone })
		r.fails(r.start(b, drbd.Promote))
		r.resync()
	},
	"a copy whose peer is Outdated needs no peer after it is attached anew": func(r *rig) {
		r.goOnAlone()
		r.do(a, drbd.Demote, drbd.Remove, drbd.Attach, drbd.Promote)
		testkit.Must(r, r.end(r.write(a)))
	},
	"a peer that was attached anew ends the waiting writes, and gets none": func(r *rig) {
		write := r.freeze()
		r.asked(a, drbd.FencePeer).Answer(false)
		r.do(b, drbd.Remove, drbd.Attach, drbd.Connect)
		testkit.Must(r, r.end(write))
		if r.status(b).Received {
			r.Fatal("b has received data without a resync")
		}
	},
	"a link that returns thaws the primary without an answer": func(r *rig) {
		write := r.freeze()
		r.asked(a, drbd.FencePeer).Answer(false)
		r.do(b, drbd.Connect)
		testkit.Must(r, r.end(write))
		r.reaches(b, "is UpToDate", func(s drbd.Status) bool { return s.Connection == drbd.Connected && s.Disk == drbd.UpToDate })
	},
	"an abandoned primary ends its writes, and returns as the target of a resync": func(r *rig) {
		write := r.freeze()
		r.asked(a, drbd.FencePeer).Answer(false)
		testkit.Must(r, r.end(r.promote(b, true)))
		r.do(a, drbd.Abandon)
		r.Log("the waiting write has ended with", r.end(write))
		r.fails(r.write(a))
		r.do(a, drbd.Demote, drbd.Remove, drbd.Attach, drbd.Connect)
		r.do(b, drbd.Connect)
		r.asked(a, drbd.BeforeResyncTarget).Answer(true)
		r.reaches(a, "is UpToDate", func(s drbd.Status) bool { return s.Connection == drbd.Connected && s.Disk == drbd.UpToDate })
	},
	"two copies with writes of their own stay apart": func(r *rig) {
		r.goOnAlone()
		testkit.Must(r, r.end(r.promote(b, true)))
		testkit.Must(r, r.end(r.write(b)))
		r.do(b, drbd.Demote, drbd.Connect)
		r.asked(b, drbd.SplitBrain).Answer(false)
		r.reaches(b, "is alone", func(s drbd.Status) bool { return s.Connection == drbd.StandAlone && s.Disk == drbd.UpToDate })
	},
}

func TestContract(t *testing.T) {
	for name, part := range contract {
		t.Run(name, func(t *testing.T) {
			run := func(r *rig) {
				r.do(a, drbd.Attach, drbd.Promote, drbd.Connect)
				testkit.Must(r, r.end(r.write(a)))
				r.do(b, drbd.Attach)
				r.resync()
				part(r)
			}
			if *realKernel {
				run(kernelRig(t))
			} else {
				synctest.Test(t, func(t *testing.T) { run(standInRig(t)) })
			}
		})
	}
}

// rig is two copies of one volume.
type rig struct {
	*testing.T
	engines   [2]Engine
	resources [2]drbd.Resource
	writeOnce func(i int) error
	calls     []drbd.Call // without an answer
}

func standInRig(t *testing.T) *rig {
	s := &standIn{pair: newPair()}
	go s.run(t.Context())
	r := &rig{T: t, writeOnce: func(i int) error { return s.awaitWrite(t.Context(), i) }}
	for i := range r.engines {
		r.engines[i] = &side{s, t.Context(), i, i}
		r.resources[i].Minor = i
	}
	return r
}

// kernelRig has both devices on this machine.
func kernelRig(t *testing.T) *rig {
	const size = 8 << 20
	dir, err := os.MkdirTemp("/var/lib", "contract") // the handler's path must be short, and the images need direct I/O
	testkit.Must(t, err)
	engine := &drbd.Engine{Handler: filepath.Join(dir, drbd.HandlerName), CallDir: filepath.Join(dir, "calls")}
	r := &rig{T: t, engines: [2]Engine{engine, engine}}
	address := func(i int) netip.AddrPort {
		return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(ports.LastMirror-i))
	}
	for i, node := range nodes {
		image := filepath.Join(dir, node, "image")
		testkit.Must(t, errors.Join(os.Mkdir(filepath.Dir(image), 0o700), os.WriteFile(image, make([]byte, size), 0o600)))
		r.resources[i] = drbd.Resource{Minor: ports.LastMirror - i, Image: image, Size: size, Seed: &drbd.Seed{Generation: 0x1234, Leads: i == a},
			Link: drbd.Link{Local: address(i), Peer: address(1 - i), Secret: "secret"}}
	}
	r.writeOnce = func(i int) error {
		f, err := os.OpenFile(r.resources[i].Device(), os.O_WRONLY|unix.O_DSYNC, 0)
		if err != nil {
			return err
		}
		_, err = f.Write(make([]byte, 4096))
		return errors.Join(err, f.Close())
	}
	t.Cleanup(func() {
		removed := make(chan error)
		go func() { removed <- errors.Join(r.remove(a), r.remove(b), drbd.Uninstall(dir), os.RemoveAll(dir)) }()
		for {
			for r.poll(); len(r.calls) > 0; r.calls = r.calls[1:] {
				r.calls[0].Answer(false)
			}
			select {
			case err := <-removed:
				testkit.Must(t, err)
				return
			case <-time.After(tick):
			}
		}
	})
	return r
}

func (r *rig) remove(i int) error {
	if r.status(i).Frozen {
		if err := <-r.start(i, drbd.Abandon); err != nil {
			return err
		}
	}
	return <-r.start(i, drbd.Remove)
}

func (r *rig) status(i int) drbd.Status {
	devices, err := r.engines[i].Status()
	if err != nil && !errors.Is(err, context.Canceled) {
		r.Error(err)
	}
	return devices[r.resources[i].Minor]
}

func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

func (r *rig) start(i int, command drbd.Command) <-chan error {
	return inBackground(func() error { return r.engines[i].Do(command, r.resources[i]) })
}

func (r *rig) write(i int) <-chan error { return inBackground(func() error { return r.writeOnce(i) }) }

func (r *rig) end(result <-chan error) error {
	r.Helper()
	select {
	case err := <-result:
		return err
	case <-time.After(time.Minute):
		r.Fatalf("it still waits: a is %+v, b is %+v", r.status(a), r.status(b))
		return nil
	}
}

func (r *rig) fails(result <-chan error) {
	r.Helper()
	if r.end(result) == nil {
		r.Fatalf("it has succeeded: a is %+v, b is %+v", r.status(a), r.status(b))
	}
}

func (r *rig) waits(result <-chan error) {
	r.Helper()
	select {
	case err := <-result:
		r.Fatalf("it has ended with %v", err)
	case <-time.After(2 * time.Second):
	}
}

func (r *rig) do(i int, commands ...drbd.Command) {
	r.Helper()
	for _, command := range commands {
		if err := r.end(r.start(i, command)); err != nil {
			r.Fatalf("%s: %s: %v", nodes[i], command, err)
		}
	}
}

func (r *rig) reaches(i int, what string, holds func(drbd.Status) bool) {
	r.Helper()
	testkit.Await(r, nodes[i]+" "+what, func() bool { return holds(r.status(i)) })
}

func (r *rig) poll() {
	for _, engine := range r.engines {
		calls, err := engine.Calls()
		testkit.Must(r, err)
		r.calls = append(r.calls, calls...)
	}
}

// asked waits for a question.
func (r *rig) asked(i int, question drbd.Question) (call drbd.Call) {
	r.Helper()
	testkit.Await(r, nodes[i]+" asks "+string(question), func() (ok bool) {
		call, ok = r.take(i, question)
		return ok
	})
	return call
}

func (r *rig) take(i int, question drbd.Question) (drbd.Call, bool) {
	r.poll()
	for n, call := range r.calls {
		if call.Minor == r.resources[i].Minor && call.Question == question {
			r.calls = slices.Delete(r.calls, n, n+1)
			return call, true
		}
	}
	return drbd.Call{}, false
}

// promote runs a Promote without the peer, and answers its question. The kernel repeats it a few times before it gives up.
func (r *rig) promote(i int, yes bool) <-chan error {
	r.Helper()
	result := r.start(i, drbd.Promote)
	r.asked(i, drbd.FencePeer).Answer(yes)
	testkit.Await(r, "the Promote ends", func() bool {
		if call, ok := r.take(i, drbd.FencePeer); ok {
			call.Answer(yes)
		}
		return len(result) > 0
	})
	return result
}

// freeze disconnects b, and returns a write of a that waits.
func (r *rig) freeze() <-chan error {
	r.Helper()
	r.do(b, drbd.Disconnect)
	r.reaches(a, "is frozen", func(s drbd.Status) bool { return s.Frozen })
	write := r.write(a)
	r.waits(write)
	return write
}

// goOnAlone leaves a with a write that b lacks.
func (r *rig) goOnAlone() {
	r.Helper()
	write := r.freeze()
	r.asked(a, drbd.FencePeer).Answer(true)
	testkit.Must(r, r.end(write))
}

// resync connects b, which lacks writes.
func (r *rig) resync() {
	r.Helper()
	r.do(b, drbd.Connect)
	r.asked(b, drbd.BeforeResyncTarget).Answer(true)
	for i := range nodes {
		r.reaches(i, "is equal to its peer", func(s drbd.Status) bool {
			return s.Connection == drbd.Connected && min(s.Disk, s.PeerDisk) == drbd.UpToDate && (i == a || s.Received)
		})
	}
}
