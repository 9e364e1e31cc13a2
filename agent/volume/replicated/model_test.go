package replicated

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
)

// The search visits every state of two machines and a record, under the functions of rules.go and of package copies.
// It assumes no timing: the leader names a primary at any moment, agents act on old records, and their writes land late.
// It leaves out replacement, restore and progress, which TestFaults has.

var nodes = [2]string{"a", "b"}

// rules are the functions under test.
type rules struct {
	meets    func(drbd.Status) bool
	command  func(view) drbd.Command
	report   func(view) copies.Spec
	answer   func(view, drbd.Question) (copies.Spec, bool)
	noFreeze bool
}

func realRules() rules {
	return rules{meets: meets, command: view.command, report: view.report, answer: view.answer}
}

func TestNoAcknowledgedWriteIsLost(t *testing.T) {
	testkit.WithoutRace(t)
	testkit.Slow(t)
	states, loss := realRules().search()
	if loss != nil || states < 10000 {
		t.Fatalf("after %d states:\n%s", states, strings.Join(loss, "\n"))
	}
	t.Logf("%d states", states)
}

func TestEachRuleIsNeeded(t *testing.T) {
	testkit.WithoutRace(t)
	testkit.Slow(t)
	// except changes the answer to one question.
	except := func(r *rules, question drbd.Question, answer func(view) (copies.Spec, bool)) {
		r.answer = func(v view, q drbd.Question) (copies.Spec, bool) {
			if q == question {
				return answer(v)
			}
			return v.answer(q)
		}
	}
	alwaysYes := func(v view) (copies.Spec, bool) { return *v.spec, true }
	for name, remove := range map[string]func(*rules){
		"1 a primary freezes":               func(r *rules) { r.noFreeze = true },
		"2 a commit comes before the yes":   func(r *rules) { except(r, drbd.FencePeer, alwaysYes) },
		"5 a resync's target commits first": func(r *rules) { except(r, drbd.BeforeResyncTarget, alwaysYes) },
		"3 the commit raises the counter": func(r *rules) {
			except(r, drbd.FencePeer, func(v view) (copies.Spec, bool) {
				next, yes := v.answer(drbd.FencePeer)
				next.Mirror.Counter = v.spec.Mirror.Counter
				return next, yes
			})
		},
		"4 only an UpToDate disk is promoted": func(r *rules) {
			r.command = func(v view) drbd.Command {
				if v.kernel.Disk == drbd.Outdated && v.met && v.spec.Leads(v.node) {
					return drbd.ForcePromote
				}
				return v.command()
			}
		},
		"6 a copy that is attached anew waits": func(r *rules) {
			r.meets = func(k drbd.Status) bool { return k.Disk == drbd.UpToDate && !k.PeerPrimary || meets(k) }
		},
		"7 a primary must have sent data": func(r *rules) {
			r.meets = func(k drbd.Status) bool { return k.Disk == drbd.UpToDate && k.Linked() || meets(k) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := realRules()
			remove(&r)
			states, loss := r.search()
			if loss == nil {
				t.Fatalf("all %d states are safe without the rule", states)
			}
			t.Log(strings.Join(loss, "; "))
		})
	}
}

// record is a Spec as a value. The zero value is no record.
type record struct {
	primary uint8
	states  [2]uint8 // 1 + the index in allStates
}

var allStates = []copies.State{copies.Current, copies.Stale, copies.Joining}

func recordOf(s copies.Spec) (r record) {
	r.primary = uint8(slices.Index(nodes[:], s.Mirror.Primary))
	for i, c := range s.Copies {
		r.states[i] = uint8(1 + slices.Index(allStates, c.State))
	}
	return r
}

func (r record) spec() *copies.Spec {
	s := &copies.Spec{Mirror: &copies.Mirror{Primary: nodes[r.primary], InUse: true}, Copies: make([]copies.Copy, 2)}
	for i, node := range nodes {
		s.Copies[i] = copies.Copy{Node: node, State: allStates[r.states[i]-1], Address: node}
	}
	return s
}

type world struct {
	kernel pair
	record record
	agents [2]agent
}

type agent struct {
	met bool
	// seen is the last record that named this node. Other old records allow nothing that a fault cannot do too.
	seen record
	// promotes is a command that is on its way to the kernel, and yes an answer.
	promotes drbd.Command
	yes      bool
	// late is a write on its way to the servers. Its precondition still holds.
	late record
}

// commit changes the revision, unless the write changes nothing.
func (w *world) commit(next copies.Spec) {
	if r := recordOf(next); r != w.record || next.Mirror.Counter != 0 {
		w.record = r
		w.agents[0].late = record{}
		w.agents[1].late = record{}
	}
}

// search returns the number of states, and the shortest way to a loss.
func (r rules) search() (states int, loss []string) {
	type edge struct {
		from  int
		node  int
		event string
	}
	start := world{kernel: newPair(), record: record{states: [2]uint8{1, 2}}}
	start.kernel.noFreeze = r.noFreeze
	queue := []world{start}
	edges := []edge{{}}
	known := map[world]bool{start: true}
	for at := 0; at < len(queue) && loss == nil; at++ {
		for i := range nodes {
			r.events(queue[at], i, func(event string, next world, stale bool) {
				if loss == nil && (stale || !next.kernel.d[0].has && !next.kernel.d[1].has) {
					for e := (edge{at, i, event}); e.event != ""; e = edges[e.from] {
						loss = slices.Insert(loss, 0, fmt.Sprintf("%s %s", nodes[e.node], e.event))
					}
				}
				if !known[next] {
					known[next] = true
					queue = append(queue, next)
					edges = append(edges, edge{at, i, event})
				}
			})
		}
	}
	return len(queue), loss
}

// events yields all that can happen next on the node i.
func (r rules) events(now world, i int, yield func(event string, next world, stale bool)) {
	k := now.kernel.d[i]
	a := now.agents[i]
	w := now
	own := &w.agents[i]
	stale := false
	// next yields w if the event is possible, and sets w back.
	next := func(event string, possible bool) {
		for j := range nodes {
			if d := &w.kernel.d[j]; d.asks == none {
				w.agents[j].yes = false
			}
		}
		if possible {
			yield(event, w, stale)
		}
		w = now
		stale = false
	}
	look := func(of record, usedHere bool) view {
		return view{node: nodes[i], spec: of.spec(), kernel: k.Status, met: a.met || r.meets(k.Status), usedHere: usedHere}
	}

	if spec := now.record.spec(); spec.NamePrimary(nodes[i]) {
		w.commit(*spec)
		next("is named", true)
	}
	if a.late != (record{}) {
		w.commit(*a.late.spec())
		next("has a late write land", true)
	}
	if k.Connection == drbd.Down {
		next("attaches", w.kernel.do(i, drbd.Attach))
		return
	}

	// Faults, and the commands that are allowed at any time.
	gone := func() { *own = agent{late: a.late} }
	w.kernel.cutPower(i)
	gone()
	next("loses its power", true)
	w.kernel.do(i, drbd.Remove)
	gone()
	next("is removed", !k.Frozen)
	w.kernel.drop()
	next("loses the link", k.Linked())
	w.kernel.failDisk(i)
	next("loses its disk", k.Disk > drbd.Diskless && (k.Connection > drbd.StandAlone || k.Primary))
	next("demotes", k.Primary && !k.Frozen && w.kernel.do(i, drbd.Demote))

	// The kernel. Any device may look for its peer.
	w.kernel.do(0, drbd.Connect)
	w.kernel.do(1, drbd.Connect)
	met := now.kernel.d[1-i].Connection != drbd.Down && w.kernel.handshake() != apart
	w.agents[0].yes = false
	w.agents[1].yes = false
	next("connects", met)
	next("goes on with its resync", w.kernel.resync(i))
	var wrote bool
	wrote, stale = w.kernel.write(i)
	next("acknowledges a write", wrote)

	// The agent.
	own.met = true
	next("notes that it has met its peer", r.meets(k.Status))
	own.seen = now.record
	next("reads the record", int(now.record.primary) == i)
	if a.seen != (record{}) && !k.Primary {
		own.promotes = r.command(look(a.seen, true))
		next("decides to promote", own.promotes == drbd.Promote || own.promotes == drbd.ForcePromote)
	}
	own.promotes = ""
	next("promotes", a.promotes != "" && !k.Primary && !k.promoting && w.kernel.do(i, a.promotes))
	own.late = recordOf(r.report(look(now.record, true)))
	next("sends a write", own.late != now.record)
	if k.asks != none {
		if spec, yes := r.answer(look(now.record, true), k.asks.name()); yes && !a.yes {
			w.commit(spec)
			own.yes = true
			own.met = a.met || k.asks == resyncTarget
			next("commits for "+string(k.asks.name()), true)
		}
		w.kernel.answer(i, a.yes)
		next("answers", a.yes || !k.Frozen)
	}
}
