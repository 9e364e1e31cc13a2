package nodehealth_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/nodehealth"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
)

// span is a stretch of a scenario, in seconds from its start.
type span struct{ from, to float64 }

func (s span) has(second float64) bool { return s.from <= second && second < s.to }

const never = 1e6

// outage is one scenario. Each node runs the pods bare-N, replica-N and stateful-N, all with a toleration of 2 s.
type outage struct {
	// silent has, for each node, when the leader and the agent cannot reach each other.
	silent []span
	// rumour is when gossip misses node 0 although it answers.
	rumour span
	// heard is when a server hears node 0 although it is silent in gossip.
	heard span
	// paused is when the leader's process does not run. With newLeader, a new term begins at its end.
	paused    span
	newLeader bool
	// slowReport is how long an agent takes from its return to its report, beyond the usual second.
	slowReport float64
	// evicted has the pods that must go, and when. All other pods must stay.
	evicted map[string]span
}

var outages = map[string]outage{
	"the only agent is away for 12 s":            {silent: []span{{0, 12}}},
	"the only agent is away for 6 minutes":       {silent: []span{{0, 360}}},
	"the only server is cut off from 2 nodes":    {silent: []span{{0, 12}, {0, 12}}},
	"the only server is cut off from 5 nodes":    {silent: slices.Repeat([]span{{0, 12}}, 5)},
	"the server is cut off for 6 minutes":        {silent: slices.Repeat([]span{{0, 360}}, 3)},
	"a server with an agent is cut off":          {silent: []span{{0, 25}, {0, 25}, {}}},
	"the nodes come back one after the other":    {silent: []span{{0, 100}, {0, 106}, {0, 112}}},
	"a cut ends just as the first node is lost":  {silent: []span{{0, 3.6}, {0, 3.6}}},
	"gossip spreads an old rumour":               {silent: []span{{}, {}}, rumour: span{0, 20}},
	"an agent is restarted and reports late":     {silent: []span{{0, 3.9}, {}}, slowReport: 20},
	"the server is paused":                       {silent: []span{{0, 20}, {0, 24}}, paused: span{0, 20}},
	"the server is paused just after a loss":     {silent: []span{{0, 26}, {}}, paused: span{4.5, 20}},
	"the server is restarted":                    {silent: []span{{0, 20}, {0, 28}}, paused: span{0, 20}, newLeader: true},
	"a new leader finds an old taint":            {silent: []span{{0, 28}, {}}, paused: span{4.5, 20}, newLeader: true},
	"a busy agent misses its pings":              {silent: []span{{0, 60}, {}}, heard: span{0, never}},
	"a new leader never sees an agent in gossip": {silent: []span{{0, never}, {}}, heard: span{0, never}, paused: span{10, 11}, newLeader: true},

	"a busy agent dies":                 {silent: []span{{0, 100}, {}}, heard: span{0, 20}, evicted: map[string]span{"replica-0": {21, 24}, "stateful-0": {31, 34}}},
	"one of two nodes is away for 12 s": {silent: []span{{0, 12}, {}}, evicted: map[string]span{"replica-0": {4, 7}}},
	"one of three nodes dies": {silent: []span{{0, never}, {}, {}},
		evicted: map[string]span{"replica-0": {4, 7}, "stateful-0": {14, 17}, "bare-0": {302, 306}}},
	"the leader's machine dies with its agent": {silent: []span{{0, 100}, {}, {}}, paused: span{0, 1}, newLeader: true,
		evicted: map[string]span{"replica-0": {4, 7}, "stateful-0": {14, 17}}},
	"two of five nodes die": {silent: []span{{0, 100}, {0, 100}, {}, {}, {}},
		evicted: map[string]span{"replica-0": {4, 8}, "stateful-0": {14, 18}, "replica-1": {7, 11}, "stateful-1": {17, 21}}},
	"two of three nodes die": {silent: []span{{0, 100}, {0, 100}, {}},
		evicted: map[string]span{"replica-0": {30, 40}, "stateful-0": {30, 40}, "replica-1": {30, 40}, "stateful-1": {30, 40}}},
	"one node stays away after an outage": {silent: []span{{0, 60}, {0, 200}},
		evicted: map[string]span{"replica-1": {75, 78}, "stateful-1": {75, 78}}},
	"an agent gossips again and never reports": {silent: []span{{0, 3.9}, {}}, slowReport: 200,
		evicted: map[string]span{"replica-0": {33, 37}, "stateful-0": {33, 37}}},
}

// TestOutages runs the detector and both controllers in virtual time.
func TestOutages(t *testing.T) {
	testkit.WithoutRace(t)
	testkit.Slow(t)
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				evicted := (&scenario{outage: o, start: time.Now().Add(time.Minute)}).run(t)
				for pod, at := range evicted {
					if !o.evicted[pod].has(at) {
						t.Errorf("%s was evicted after %.1f s; the table allows %v", pod, at, o.evicted)
					}
				}
				for pod := range o.evicted {
					if _, ok := evicted[pod]; !ok {
						t.Errorf("%s was not evicted", pod)
					}
				}
			})
		})
	}
}

// scenario plays gossip and the agents.
type scenario struct {
	outage
	start time.Time
}

func (s *scenario) second() float64 { return time.Since(s.start).Seconds() }

// Agents loses silent nodes one after the other, as gossip does, and finds them again 2 s after their return.
func (s *scenario) Agents() (nodes []string) {
	if s.paused.has(s.second()) {
		time.Sleep(time.Duration((s.paused.to - s.second()) * float64(time.Second)))
	}
	for i, silent := range s.silent {
		missed := span{silent.from + 3*float64(i+1), silent.to + 2}
		if !missed.has(s.second()) && (i > 0 || !s.rumour.has(s.second())) {
			nodes = append(nodes, fmt.Sprint(i))
		}
	}
	return nodes
}

func (s *scenario) Ping(node string) bool {
	if s.silent[node[0]-'0'].has(s.second()) {
		time.Sleep(250 * time.Millisecond)
		return false
	}
	return true
}

func (s *scenario) Heard(node string) bool { return node == "0" && s.heard.has(s.second()) }

func (s *scenario) Changed() <-chan struct{} { return nil }

// run returns when each evicted pod was evicted.
func (s *scenario) run(t *testing.T) map[string]float64 {
	c := ct.New(t)
	pods := s.populate(c)
	evicted := map[string]float64{}
	term := func(end float64) {
		detector := nodehealth.NewDetector(s)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go detector.Run(ctx)
		// The evicting loop comes first, so that it sees a ready node with its old taints.
		loops := c.Loops(nodelifecycle.New(ctx, detector, nil, 2), nodehealth.New(detector, 7946, time.Now()))
		for ; s.second() < end; time.Sleep(500 * time.Millisecond) {
			synctest.Wait()
			c.Now = time.Now()
			if s.paused.has(s.second()) {
				continue
			}
			s.report(c)
			loops[1].MarkAll()
			c.Settle(nil, loops...)
			pods = slices.DeleteFunc(pods, func(name string) bool {
				if pod, there := ct.Find[*corev1.Pod](c, name); there && pod.DeletionTimestamp == nil {
					return false
				}
				evicted[name] = s.second()
				return true
			})
		}
	}
	if s.newLeader {
		term(s.paused.to)
	}
	term(420)
	time.Sleep(2 * time.Second) // the detector's last round
	return evicted
}

func (s *scenario) populate(c *ct.Cluster) (pods []string) {
	for i := range s.silent {
		node := ct.Node(fmt.Sprint(i), 10, time.Now())
		node.Annotations = map[string]string{fence.Annotation: "true"}
		c.Create(node)
		for _, sort := range []string{"Bare", "Replica", "Stateful"} {
			pod := ct.Pod(strings.ToLower(sort)+"-"+node.Name, nil)
			pod.Spec.NodeName = node.Name
			pod.Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists,
				Effect: corev1.TaintEffectNoExecute, TolerationSeconds: ptr.To[int64](2)}}
			if sort != "Bare" {
				pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: sort + "Set", Name: "x", UID: "x", Controller: ptr.To(true)}}
			}
			c.Create(pod)
			pods = append(pods, pod.Name)
		}
	}
	return pods
}

// report lets each agent that reaches the server say that its node is ready.
func (s *scenario) report(c *ct.Cluster) {
	for i, silent := range s.silent {
		away := span{silent.from, max(silent.to+1+s.slowReport, s.rumour.to)}
		if name := fmt.Sprint(i); !away.has(s.second()) && fence.Lost(ct.Get[*corev1.Node](c, name)) {
			ct.EditStatus(c, name, func(n *corev1.Node) {
				n.Status.Conditions[0].Status = corev1.ConditionTrue
				n.Status.Conditions[0].LastTransitionTime = metav1.Now()
			})
		}
	}
}
