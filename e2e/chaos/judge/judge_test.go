package judge_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
)

func at(seconds float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(seconds * float64(time.Second)))
}

func fault(effect judge.Effect, from, to float64, hosts ...string) judge.Fault {
	return judge.Fault{Effect: effect, Hosts: hosts, From: at(from), To: at(to)}
}

// check wants one finding that contains want, or no finding if want is empty.
func check(t *testing.T, name string, got []string, want string) {
	t.Helper()
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
		t.Errorf("%s: found %q, want %q", name, got, want)
	}
}

var servers = []string{"s1", "s2", "s3"}

// TestTheTable takes each class of pod through each outage, once with its container killed and once with the pod deleted.
func TestTheTable(t *testing.T) {
	none := []judge.Class{}
	fenced := []judge.Class{judge.Fenced, judge.FencedWithFiles}
	movable := []judge.Class{judge.Fenced}
	all := []judge.Class{judge.Patient, judge.Pinned, judge.Replica, judge.Fenced, judge.FencedWithFiles}
	for _, c := range []struct {
		name, node       string
		faults           []judge.Fault
		killed, replaced []judge.Class
	}{
		{"no fault", "w", nil, none, none},
		{"upgrade", "w", []judge.Fault{fault(judge.Harmless, 0, 60, "w")}, none, none},
		{"blip", "w", []judge.Fault{fault(judge.Silence, 0, 1.5, "w")}, none, none},
		{"short cut", "w", []judge.Fault{fault(judge.Silence, 0, 4, "w")}, none, none},
		{"long cut", "w", []judge.Fault{fault(judge.Silence, 0, 15, "w")}, fenced, movable},
		{"isolated server", "s1", []judge.Fault{fault(judge.Partition, 0, 15, "s1")}, fenced, movable},
		{"short power cut", "w", []judge.Fault{fault(judge.PowerLoss, 0, 1, "w")}, all, none},
		{"long power cut", "w", []judge.Fault{fault(judge.PowerLoss, 0, 15, "w")}, all, movable},
		{"power cut of another host", "w", []judge.Fault{fault(judge.PowerLoss, 0, 15, "s1")}, none, none},
		{"servers heard without a leader", "w", []judge.Fault{fault(judge.Partition, 0, 15, servers...)}, none, none},
		{"two servers silent", "w", []judge.Fault{fault(judge.Silence, 0, 15, "s1"), fault(judge.Freeze, 2, 15, "s2")}, fenced, none},
		{"two servers silent in turn", "w", []judge.Fault{fault(judge.Silence, 0, 15, "s1"), fault(judge.Silence, 14, 30, "s2")}, none, none},
		{"a server hears no other", "s3", []judge.Fault{fault(judge.Partition, 0, 15, "s1"), fault(judge.Silence, 0, 15, "s2")}, fenced, none},
	} {
		for _, class := range all {
			pod := judge.Pod{Name: "p", UID: "1", Node: c.node, Class: class}
			step := judge.Step{
				Servers: servers, Faults: c.faults, Before: []judge.Pod{pod}, After: []judge.Pod{pod},
				Containers: []judge.Container{{Pod: pod, Ended: at(10)}}, FencedEvents: map[string]bool{"1": true},
			}
			check(t, c.name, step.Violations(), map[bool]string{false: "ended at"}[slices.Contains(c.killed, class)])
			step.After = nil
			check(t, c.name, step.Violations(), map[bool]string{false: "was deleted"}[slices.Contains(c.replaced, class)])
		}
	}
}

func TestOtherViolationsOfAStep(t *testing.T) {
	old := judge.Pod{Name: "fenced-0", UID: "1", Node: "w", Class: judge.Fenced}
	next := judge.Pod{Name: "fenced-0", UID: "2", Node: "s1", Class: judge.Fenced}
	job := judge.Pod{Name: "job-a", UID: "3", Node: "w", Class: judge.Job, Phase: corev1.PodSucceeded}
	failed := job
	failed.Phase = corev1.PodFailed
	outage := func(effect judge.Effect) []judge.Fault { return []judge.Fault{fault(effect, 0, 20, "w")} }
	replaced := func(effect judge.Effect, lastRan float64) judge.Step {
		return judge.Step{Faults: outage(effect), After: []judge.Pod{next}, Containers: []judge.Container{
			{Pod: next, Started: at(15), LastRan: at(30)}, {Pod: old, Started: at(-5), LastRan: at(lastRan), Ended: at(lastRan)},
		}}
	}
	ran := judge.Container{Pod: job, Ended: at(3)}
	for name, c := range map[string]struct {
		step judge.Step
		want string
	}{
		"replaced in time":     {replaced(judge.Silence, 10), ""},
		"replaced too early":   {replaced(judge.Silence, 15.5), "ran twice"},
		"killed at the thaw":   {replaced(judge.Freeze, 20.2), ""},
		"works after the thaw": {replaced(judge.Freeze, 22), "ran twice"},
		"kill without an Event": {judge.Step{Faults: outage(judge.Silence), After: []judge.Pod{old},
			Containers: []judge.Container{{Pod: old, Ended: at(10)}}}, "without an Event"},
		"deleted by the run":        {judge.Step{Before: []judge.Pod{old}, Deleted: map[string]bool{"1": true}}, ""},
		"Job done":                  {judge.Step{After: []judge.Pod{job}, Containers: []judge.Container{ran}}, ""},
		"Job's pod deleted":         {judge.Step{Faults: outage(judge.PowerLoss), Containers: []judge.Container{ran}}, "was deleted"},
		"Job's pod ran again":       {judge.Step{After: []judge.Pod{job}, Containers: []judge.Container{ran, ran}}, "after 2 runs"},
		"Job's pod failed":          {judge.Step{Faults: outage(judge.Silence), After: []judge.Pod{failed}}, "is Failed"},
		"Job's pod lost power":      {judge.Step{Faults: outage(judge.PowerLoss), After: []judge.Pod{failed}}, ""},
		"crash":                     {judge.Step{Faults: outage(judge.Silence), Exits: map[string]string{"w": "panic"}}, "ended by itself"},
		"exit on a full disk":       {judge.Step{Faults: outage(judge.DiskFailure), Exits: map[string]string{"w": "full"}}, ""},
		"site fails in an upgrade":  {judge.Step{Faults: outage(judge.Harmless), SiteFailures: []string{"502"}}, "site failed"},
		"site fails in an outage":   {judge.Step{Faults: outage(judge.Silence), SiteFailures: []string{"502"}}, ""},
		"policy fails in an outage": {judge.Step{Faults: outage(judge.PowerLoss), Breaches: []string{"x"}}, "did not deny"},
	} {
		check(t, name, c.step.Violations(), c.want)
	}
}

func TestDifferences(t *testing.T) {
	pod := judge.Pod{Name: "db-0", UID: "1", Node: "w", Ready: true}
	elsewhere := judge.Pod{Name: "db-0", UID: "1", Node: "s1"}
	for want, change := range map[string]func(*judge.State){
		"":                      func(*judge.State) {},
		"ready=false":           func(s *judge.State) { s.Pods[0].Ready = false },
		"runs 0 containers":     func(s *judge.State) { s.Containers = nil },
		"runs 2 containers":     func(s *judge.State) { s.Containers = append(s.Containers, s.Containers...) },
		"has no pod in the API": func(s *judge.State) { s.Containers = append(s.Containers, judge.Container{Pod: elsewhere}) },
		"/b is left over":       func(s *judge.State) { s.Traces = append(s.Traces, judge.Trace{UID: "9", Node: "w", Path: "/b"}) },
		"site has 0 pods":       func(s *judge.State) { s.Desired["site"] = 1 },
		"job has 0 pods":        func(s *judge.State) { s.Pods[1].Phase = corev1.PodFailed },
		"db has 1 pods, want 0": func(s *judge.State) { delete(s.Desired, "db") },
	} {
		state := judge.State{
			Desired:    map[string]int{"db": 1, "job": 1},
			Pods:       []judge.Pod{pod, {Name: "job-a", UID: "2", Node: "w", Class: judge.Job, Phase: corev1.PodSucceeded}},
			Containers: []judge.Container{{Pod: pod}}, Traces: []judge.Trace{{UID: "1", Node: "w", Path: "/a"}},
		}
		change(&state)
		check(t, "state", state.Differences(), want)
	}
}

func TestWritesAcrossARestore(t *testing.T) {
	restore := judge.Restore{SaveBegun: at(10), Saved: at(11), Begun: at(20), Done: at(21)}
	for name, c := range map[string]struct {
		begun, acked    float64
		missing, stored string
	}{
		"before the save":    {5, 6, "are lost", ""},
		"during the save":    {9, 10.5, "", ""},
		"after the save":     {12, 13, "", "outlived a restore"},
		"during the restore": {19, 22, "", ""},
		"after the restore":  {22, 23, "are lost", ""},
	} {
		w := judge.Writes{Acked: []judge.Write{{Key: 1, Begun: at(c.begun), Acked: at(c.acked)}}, Restores: []judge.Restore{restore}}
		check(t, name, w.Violations(nil), c.missing)
		check(t, name, w.Violations(map[int]bool{1: true}), c.stored)
		w.Restores = nil
		check(t, name+", without a restore", w.Violations(map[int]bool{2: true}), "are lost")
	}
}

func TestABackupShowsOneInstant(t *testing.T) {
	second := func(n int) time.Time { return time.Unix(int64(n), 0) }
	writes := judge.Writes{Store: "rows"}
	for key := 1; key <= 4; key++ {
		writes.Acked = append(writes.Acked, judge.Write{Key: key, Begun: second(10 * key), Acked: second(10*key + 1)})
	}
	backup := judge.Backup{Begun: second(15), Taken: second(35)}
	for name, c := range map[string]struct {
		stored map[int]bool
		want   string
	}{
		"at its beginning": {map[int]bool{1: true}, ""},
		"at its end":       {map[int]bool{1: true, 2: true, 3: true}, ""},
		"too old":          {nil, "it lacks the acknowledged rows [1]"},
		"with a gap":       {map[int]bool{1: true, 3: true}, "it lacks the acknowledged rows [2]"},
		"too new":          {map[int]bool{1: true, 2: true, 3: true, 4: true}, "it has the rows [4], which were written after its time"},
	} {
		if got := strings.Join(writes.BackupViolations(backup, c.stored), "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
