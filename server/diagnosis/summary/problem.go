package summary

import (
	"context"
	"slices"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// ProblemOf turns a finding into a problem.
func ProblemOf(d *holtapi.Diagnosis, f holtapi.Finding, app string) *Problem {
	return &Problem{Severity: f.Severity, Object: d.Object, Namespace: d.Namespace, App: app, Chain: f.Chain,
		Cause: holtapi.WithOutput(f.Cause, f.Output), Next: f.Next, Command: d.CommandFor(f), Level: f.Level(), Advisory: f.Advisory,
		Changes: d.Changes, Log: f.Log}
}

// Reported converts a problem of holt status.
func Reported(p holtapi.Problem) *Problem {
	return &Problem{Severity: p.Severity, Object: p.Object, Namespace: p.Namespace, Cause: holtapi.WithOutput(p.Reason, p.Output),
		Command: p.Command, Level: p.Level, Next: p.Next, Advisory: p.Advisory}
}

// Assessment is an app's level, and the problem that holt status lists for it.
type Assessment struct {
	Level holtapi.Level
	// Problem is nil during a normal rollout.
	Problem *Problem
}

// Assess examines an app whose pods have the given health.
func Assess(ctx context.Context, x *diagnosis.Examiner, app *fsm.Object, health apps.Health) *Assessment {
	d := x.Examine(ctx, app)
	out := &Assessment{Level: d.Level}
	if d.Level == holtapi.LevelHealthy {
		out.Level = holtapi.Level(health) // the five values of health are levels too
	}
	if f, found := d.Main(); found && f.Level() != holtapi.LevelProgressing {
		out.Problem = ProblemOf(&d, f, apps.ID(app.Key))
		out.Problem.Symptom = diagnosis.Symptom(&d, app)
	}
	return out
}

// Follow adds the findings of a related object, unless the diagnosis has their causes already.
func Follow(d *holtapi.Diagnosis, related holtapi.Diagnosis) {
	for _, f := range related.Findings {
		known := slices.ContainsFunc(d.Findings, func(have holtapi.Finding) bool { return have.Cause == f.Cause && have.Next == f.Next })
		if !known && !f.Related {
			f.Chain = append([]string{related.Object}, f.Chain...)
			d.Add(f)
		}
	}
}
