package judge_test

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
)

func TestAStandInGoesAndItsOriginalStays(t *testing.T) {
	original := judge.Pod{Name: "site-a", UID: "1", Node: "w", Class: judge.Replica}
	standIn := judge.Pod{Name: "site-b", UID: "2", Node: "s1", Class: judge.Replica}
	for name, c := range map[string]struct {
		fault    judge.Fault
		survivor judge.Pod
		want     string
	}{
		"the stand-in goes":         {fault(judge.Silence, 0, 15, "w"), original, ""},
		"the original goes":         {fault(judge.Silence, 0, 15, "w"), standIn, "site-a (1) on \"w\" was deleted"},
		"a stand-in after a blip":   {fault(judge.Silence, 0, 1.5, "w"), original, "site-b (2) on \"s1\" was deleted"},
		"a stand-in for no replica": {fault(judge.Silence, 0, 15, "s2"), original, "site-b (2) on \"s1\" was deleted"},
	} {
		other := judge.Pod{Name: "cache-a", UID: "3", Node: "s2", Class: judge.Replica}
		step := judge.Step{
			Faults: []judge.Fault{c.fault}, Before: []judge.Pod{original, other}, After: []judge.Pod{c.survivor, other},
			Containers: []judge.Container{{Pod: original}, {Pod: standIn}},
		}
		check(t, name, step.Violations(), c.want)
	}
}

func TestAPodKeepsItsFiles(t *testing.T) {
	step := judge.Step{Faults: []judge.Fault{fault(judge.PowerLoss, 0, 15, "w")}, FilesLost: []judge.Pod{{Name: "cache-a", Node: "w"}}}
	check(t, "power cut", step.Violations(), "lost the files in its emptyDir")
}

func TestNoPodOfAStatefulSetRunsTwice(t *testing.T) {
	for _, c := range []struct {
		class   judge.Class
		lastRan float64
		want    string
	}{
		{judge.Pinned, 14, ""},
		{judge.Pinned, 16, "ran twice"},
		{judge.FencedWithFiles, 14, ""},
		{judge.FencedWithFiles, 16, "ran twice"},
	} {
		pod := judge.Pod{Name: "db-0", UID: "1", Node: "w", Class: c.class}
		step := judge.Step{After: []judge.Pod{pod}, Containers: []judge.Container{
			{Pod: pod, Started: at(0), LastRan: at(c.lastRan)}, {Pod: pod, Started: at(15), LastRan: at(30)},
		}}
		check(t, fmt.Sprint("class ", c.class), step.Violations(), c.want)
	}
}

func TestADeploymentEndsWithExactlyItsReplicas(t *testing.T) {
	original := judge.Pod{Name: "site-a", UID: "1", Node: "w", Class: judge.Replica, Ready: true}
	standIn := judge.Pod{Name: "site-b", UID: "2", Node: "s1", Class: judge.Replica, Ready: true}
	for want, change := range map[string]func(*judge.State){
		"": func(*judge.State) {},
		"site has 2 pods, want 1": func(s *judge.State) {
			s.Pods = append(s.Pods, standIn)
			s.Containers = append(s.Containers, judge.Container{Pod: standIn})
		},
		"has no pod in the API": func(s *judge.State) { s.Containers = append(s.Containers, judge.Container{Pod: standIn}) },
		"counts 2 replicas":     func(s *judge.State) { s.Deployments[0].Status.Replicas = 2 },
		"0 ready":               func(s *judge.State) { s.Deployments[0].Status.ReadyReplicas = 0 },
		"2 available":           func(s *judge.State) { s.Deployments[0].Status.AvailableReplicas = 2 },
	} {
		deployment := appsv1.Deployment{Status: appsv1.DeploymentStatus{Replicas: 1, ReadyReplicas: 1, AvailableReplicas: 1}}
		deployment.Name = "site"
		state := judge.State{
			Desired: map[string]int{"site": 1}, Deployments: []appsv1.Deployment{deployment},
			Pods: []judge.Pod{original}, Containers: []judge.Container{{Pod: original}},
		}
		change(&state)
		check(t, "state", state.Differences(), want)
	}
}
