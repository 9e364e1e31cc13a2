package overview

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/diagnosis"
)

const (
	// maxProblems bounds the listed problems of one area and severity.
	maxProblems = 50
	maxReason   = holtapi.MaxDiagnosisText
	// maxLogs bounds the logs that a report reads.
	maxLogs = 10
)

// problem is a problem, and what is needed to sort it and to find its cause.
type problem struct {
	holtapi.Problem

	object   *fsm.Object     // nil unless the problem comes from a diagnosis
	finding  holtapi.Finding // zero unless the problem comes from a diagnosis
	area     int
	position int  // among the problems of its area and severity
	separate bool // see Remaining
}

// idOf returns the ID of an object's main problem.
func idOf(namespace, object string) string { return namespace + "/" + object }

// topicID returns the ID of one of several problems of an object. The topic is a text that stays the same while it lasts.
func topicID(namespace, object, topic string) string {
	return fmt.Sprintf("%s#%08x", idOf(namespace, object), crc32.ChecksumIEEE([]byte(topic)))
}

// add notes a problem, and returns it for further changes. It appends the namespace to the command.
func (r *Result) add(s holtapi.Severity, namespace, object, reason, command string) *problem {
	return r.addProblem(problem{Problem: holtapi.Problem{Severity: s, Object: object, Namespace: namespace, Reason: reason,
		Command: holtapi.InNamespace(command, namespace), ID: topicID(namespace, object, command)}})
}

// advise notes a warning about a situation that the operator may well intend.
func (r *Result) advise(namespace, object, reason, command string) {
	r.add(holtapi.SeverityWarning, namespace, object, reason, command).Advisory = true
}

func (r *Result) addProblem(p problem) *problem {
	p.ID = cmp.Or(p.ID, idOf(p.Namespace, p.Object))
	p.Level = cmp.Or(p.Level, holtapi.Finding{Severity: p.Severity}.Level())
	p.Reason = plaintext.ShortLine(p.Reason, maxReason)
	p.area = r.area
	r.found = append(r.found, &p)
	return &p
}

// examine lists an object's main finding. It reports whether the object is healthy.
func (r *Result) examine(in Input, o *fsm.Object) bool {
	d := r.examined(in, o)
	return !slices.ContainsFunc(d.Findings, func(f holtapi.Finding) bool { return !f.Advisory })
}

// examined lists an object's main finding, and returns its diagnosis.
func (r *Result) examined(in Input, o *fsm.Object) holtapi.Diagnosis {
	d := in.examiner.Examine(in.ctx, o)
	if f, found := d.Main(); found {
		p := r.addFinding(o, &d, f)
		if symptom := diagnosis.Symptom(&d, o); !strings.HasPrefix(p.Reason, symptom) {
			p.Reason = plaintext.ShortLine(holtapi.Joined(symptom, p.Reason), maxReason)
		}
	}
	return d
}

func (r *Result) addFinding(o *fsm.Object, d *holtapi.Diagnosis, f holtapi.Finding) *problem {
	return r.addProblem(problem{object: o, finding: f, separate: true, Problem: holtapi.Problem{
		Severity:  f.Severity,
		Object:    d.Object,
		Namespace: d.Namespace,
		Reason:    f.Reason(),
		Command:   d.CommandFor(f),
		Level:     f.Level(),
		Next:      f.Next,
		Since:     f.Since,
		Advisory:  f.Advisory,
		Changes:   d.Changes,
		Log:       f.Log,
		Output:    f.Output,
		Observed:  d.HasSymptom,

		FailingSite: f.FailingSite,
	}})
}

// finish counts, links and sorts the problems, and lists the most harmful ones of each area.
func (r *Result) finish(in Input) {
	numberDuplicates(r.found)
	linkCauses(r.found, in)
	slices.SortStableFunc(r.found, byHarm)
	type group struct {
		area     int
		severity holtapi.Severity
	}
	counts := map[group]int{}
	for _, p := range r.found {
		if p.Severity == holtapi.SeverityError {
			r.Errors++
		} else {
			r.Warnings++
		}
		counts[group{p.area, p.Severity}]++
		p.position = counts[group{p.area, p.Severity}]
	}
	r.found = slices.DeleteFunc(r.found, func(p *problem) bool { return p.position > maxProblems && !in.Complete })
	// Among equally harmful problems the areas take turns, so that many problems of one area hide no other area.
	slices.SortStableFunc(r.found, func(a, b *problem) int { return cmp.Or(byHarm(a, b), a.position-b.position, a.area-b.area) })
	r.Problems = withoutDetails(r.found)
}

// byHarm puts errors first, as scripts expect, and advisory problems last. A cause comes before its effects of the same level.
func byHarm(a, b *problem) int {
	return cmp.Or(
		cmp.Compare(a.Severity, b.Severity),
		falseFirst(!a.NeedsAttention(), !b.NeedsAttention()),
		a.Level.Rank()-b.Level.Rank(),
		falseFirst(a.CausedBy != "", b.CausedBy != ""),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// numberDuplicates makes the IDs unique.
func numberDuplicates(all []*problem) {
	seen := map[string]int{}
	for _, p := range all {
		seen[p.ID]++
		if n := seen[p.ID]; n > 1 {
			p.ID = fmt.Sprint(p.ID, "-", n)
		}
	}
}

// withoutDetails never returns nil, so that the JSON has an empty list.
func withoutDetails(found []*problem) []holtapi.Problem {
	problems := []holtapi.Problem{}
	for _, p := range found {
		problems = append(problems, p.Problem)
	}
	return problems
}

// quoteLogs reads the logs of the first problems concurrently. A log that cannot be read stays without lines.
func (r *Result) quoteLogs(ctx context.Context, in Input) {
	var wg sync.WaitGroup
	quoted := 0
	for _, p := range r.found {
		if p.Log != nil && p.NeedsAttention() && quoted < maxLogs {
			quoted++
			wg.Go(func() { p.quoteLog(ctx, in) })
		}
	}
	wg.Wait()
	r.Problems = withoutDetails(r.found)
}

func (p *problem) quoteLog(ctx context.Context, in Input) {
	if in.Diagnoses.ReadLog(ctx, p.Namespace, p.Log) != nil {
		return
	}
	explained := p.finding
	diagnosis.ExplainLog(in.View, p.Namespace, &explained)
	p.TakeLog(explained)
}

// Remaining returns the listed problems that only Build finds. The other problems come from package diagnosis,
// CheckCertificate and ServerProblems, which a caller can repeat more often.
func (r *Result) Remaining() []holtapi.Problem {
	return withoutDetails(slices.DeleteFunc(slices.Clone(r.found), func(p *problem) bool { return p.separate }))
}
