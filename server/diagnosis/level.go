package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// settling is how long a new pod may wait for its volumes and its network without an error.
const settling = 10 * time.Second

// weigh makes the findings about a workload or a pod agree with the state of its pods. A faulty workload has an error even if
// no finding explains it, and the setup of a pod that has just been created is no error.
func (v visit) weigh(o *fsm.Object) {
	findings := v.d.Findings
	if len(findings) == 0 {
		return
	}
	sortByHarm(findings)
	health := apps.StatusOf(v.View, o, v.Now).Health
	if health.Faulty() && !findings[0].Advisory && !v.awaitsVolume(o, findings[0]) {
		findings[0].Severity = holtapi.SeverityError
	} else if health == apps.Progressing && v.hasPodYoungerThan(o, settling) {
		for i := range findings {
			if f := &findings[i]; f.OfSetup {
				f.Severity = holtapi.SeverityWarning
				f.Harm = holtapi.LevelProgressing
			}
		}
		sortByHarm(findings)
	}
}

// conclude sums up the findings about the examined object, and looks for the changes that came before them.
func (v visit) conclude(o *fsm.Object) {
	v.d.Level = holtapi.LevelHealthy
	if apps.ID(o.Key) != "" && (len(v.d.Findings) > 0 || !v.Survey) {
		status := apps.StatusOf(v.View, o, v.Now)
		if status.Health == apps.Idle || status.Health == apps.Asleep || status.Health == apps.Finished {
			v.d.Level = holtapi.Level(status.Health)
		}
		v.rateErrors(harmOfErrors(o.Value, status))
		sortByHarm(v.d.Findings)
	}
	for _, f := range v.d.Findings {
		v.d.Level = v.d.Level.Worse(f.Level())
	}
	if len(v.d.Findings) == 0 {
		return
	}
	main := v.d.Findings[0]
	isAdvisorySymptom := main.Advisory && !main.Since.IsZero()
	if main.NeedsAttention() || isAdvisorySymptom {
		v.d.Changes = v.changesBefore(o, main)
		v.nameSuspect()
	}
}

func (v visit) hasPodYoungerThan(workload *fsm.Object, age time.Duration) bool {
	return slices.ContainsFunc(apps.Pods(v.View, workload), func(pod *corev1.Pod) bool { return v.Now.Sub(pod.CreationTimestamp.Time) < age })
}

// awaitsVolume reports whether a finding is about a PVC that may still get its volume in the normal way.
func (v visit) awaitsVolume(workload *fsm.Object, f holtapi.Finding) bool {
	ofClaim := slices.ContainsFunc(f.Chain, func(link string) bool { return strings.HasPrefix(link, label(claims, "")) })
	return ofClaim && (f.ResolvesItself || v.hasPodYoungerThan(workload, slowStart))
}

// harmOfErrors returns the level of a workload that has an error.
func harmOfErrors(workload fsm.Value, status apps.Status) holtapi.Level {
	switch w := workload.(type) {
	case *batchv1.Job, *batchv1.CronJob:
		return holtapi.LevelFailed
	case *corev1.Pod:
		if w.Spec.RestartPolicy == corev1.RestartPolicyNever || w.Spec.RestartPolicy == corev1.RestartPolicyOnFailure {
			return holtapi.LevelFailed
		}
	}
	if status.Ready == 0 && status.Desired > 0 && status.Health != apps.Asleep {
		return holtapi.LevelDown
	}
	return holtapi.LevelDegraded
}

// rateErrors sets the level of the examined object's errors, unless they have a worse one. It has no effect further down the chain.
func (v visit) rateErrors(harm holtapi.Level) {
	for i := range v.d.Findings {
		if f := &v.d.Findings[i]; f.Severity == holtapi.SeverityError && len(v.chain) == 0 {
			f.Harm = harm.Worse(f.Harm)
		}
	}
}

// rateUnratedErrors is like rateErrors, but leaves the errors alone that have a level.
func (v visit) rateUnratedErrors(harm holtapi.Level) {
	for i := range v.d.Findings {
		if f := &v.d.Findings[i]; f.Severity == holtapi.SeverityError && len(v.chain) == 0 {
			f.Harm = cmp.Or(f.Harm, harm)
		}
	}
}

func sortByHarm(findings []holtapi.Finding) {
	// An advisory finding comes after the steps of a rollout, so that a rollout shows as such.
	rank := func(f holtapi.Finding) int {
		if f.Advisory {
			return holtapi.LevelHealthy.Rank()
		}
		return f.Level().Rank()
	}
	slices.SortStableFunc(findings, func(a, b holtapi.Finding) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(rank(a), rank(b)))
	})
}

// hasError reports whether the examination has found an error so far.
func (v visit) hasError() bool {
	return slices.ContainsFunc(v.d.Findings, func(f holtapi.Finding) bool { return f.Severity == holtapi.SeverityError && !f.OfRelease })
}

// hasProblem reports whether the examination has found anything that needs attention so far.
func (v visit) hasProblem() bool {
	return slices.ContainsFunc(v.d.Findings, func(f holtapi.Finding) bool { return f.NeedsAttention() && !f.OfRelease })
}

// amend runs a step, and lets edit change each finding of that step. It drops those for which edit returns false.
// It returns the number of findings that it has kept.
func (v visit) amend(step func(), edit func(*holtapi.Finding) bool) (kept int) {
	others := v.d.Findings
	v.d.Findings = nil
	step()
	found := v.d.Findings
	v.d.Findings = others
	for _, f := range found {
		if edit(&f) {
			v.d.Add(f)
			kept++
		}
	}
	return kept
}
