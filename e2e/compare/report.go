package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// intention is an entry of intended.yaml.
type intention struct {
	Manual string           `json:"manual"`
	Match  []*regexp.Regexp `json:"match"`
	// cases counts the cases that the entry has explained.
	cases int
}

func (i *intention) explains(line string) bool {
	return slices.ContainsFunc(i.Match, func(r *regexp.Regexp) bool { return r.MatchString(line) })
}

func readIntended() ([]*intention, error) {
	text, err := files.ReadFile("intended.yaml")
	if err != nil {
		return nil, err
	}
	var all []*intention
	err = yaml.UnmarshalStrict(text, &all)
	return all, err
}

// group has the cases with one cause.
type group struct {
	cases int
	kinds map[string]bool
	// first describes the first case, and shown is its difference.
	first string
	shown difference
}

// report collects the differences of a run.
type report struct {
	intended []*intention
	groups   map[string]*group // by cause
	// The numbers of all cases, of those that Kubernetes refuses, and of those with intended or unexplained differences.
	cases, refused, explained, unexplained int
}

// add records a case, and reports whether it has an unexplained difference.
func (rep *report) add(s *suite, r request, holt, kubernetes answer) bool {
	all := differences(r, holt, kubernetes)
	if r.change == unchanged && !kubernetes.accepted() {
		all = append(all, difference{"invalid example: " + s.name, refusalOf(holt).message, refusalOf(kubernetes).message})
	}
	if !kubernetes.accepted() {
		rep.refused++
	}
	return rep.record(s.kind.GVK.Kind, s.describe(r), all)
}

// addPlace records one place of the OpenAPI documents as a case.
func (rep *report) addPlace(place string, all []difference) { rep.record(documentsKind, place, all) }

// record counts a case and groups its differences. It reports whether one of them is unexplained.
func (rep *report) record(kind, description string, all []difference) bool {
	causes := map[string]bool{}
	used := map[int]bool{}
	for _, d := range all {
		line := d.cause + " | " + description
		if i := slices.IndexFunc(rep.intended, func(i *intention) bool { return i.explains(line) }); i >= 0 {
			used[i] = true
			continue
		}
		if causes[d.cause] {
			continue
		}
		causes[d.cause] = true
		if rep.groups[d.cause] == nil {
			rep.groups[d.cause] = &group{kinds: map[string]bool{}, first: description, shown: d}
		}
		rep.groups[d.cause].cases++
		rep.groups[d.cause].kinds[kind] = true
	}
	for i := range used {
		rep.intended[i].cases++
	}
	rep.cases++
	if len(causes) > 0 {
		rep.unexplained++
	} else if len(all) > 0 {
		rep.explained++
	}
	return len(causes) > 0
}

func (rep *report) String() string {
	var out strings.Builder
	for _, cause := range slices.Sorted(maps.Keys(rep.groups)) {
		g := rep.groups[cause]
		fmt.Fprintf(&out, "%s\n  cases:      %d of %s\n  the first:  %s\n  Holt:       %.500s\n  Kubernetes: %.500s\n\n",
			cause, g.cases, strings.Join(slices.Sorted(maps.Keys(g.kinds)), ", "), g.first, g.shown.holt, g.shown.kubernetes)
	}
	for _, i := range rep.intended {
		fmt.Fprintf(&out, "%6d intended: %s\n", i.cases, i.Manual)
	}
	fmt.Fprintf(&out, "%d cases, of which Kubernetes refuses %d. %d differ as intended. %d differ otherwise, for %d causes.\n",
		rep.cases, rep.refused, rep.explained, rep.unexplained, len(rep.groups))
	return out.String()
}
