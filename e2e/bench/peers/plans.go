package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// plan is a cluster, and what is measured on it in this order.
type plan struct {
	table   string
	servers int
	nodes   int // hollow ones; with them, theirs has a scheduler and a controller manager too
	// theirNodes, unless zero, is the size for Kubernetes. Holt's nodes then renew no Lease, like its agents.
	theirNodes int
	extra      bool // runs only when -only names it: it takes minutes, and is in no page
	alone      bool // Holt is compared with itself, so Kubernetes runs only with -side theirs
	readings   bool // a round takes so long that one is published
	measures   []measure
}

type measure struct {
	name string // for -only
	take func(*visit, context.Context) error
}

// Idle memory comes before all load, and lists come before other writes.
var plans = []plan{
	{table: "single", servers: 1, measures: []measure{
		{"start", (*visit).idle}, {"list", (*visit).list}, {"write", (*visit).write}, {"watch", (*visit).watch},
	}},
	{table: "triple", servers: 3, measures: []measure{{"write", (*visit).write}, {"watch", (*visit).watch}}},
	{table: "custom", servers: 1, measures: []measure{{"custom", (*visit).custom}}},
	{table: "hollow", servers: 1, nodes: 1000, measures: []measure{{"deployment", (*visit).deploy}}},
	{table: "hollow", servers: 1, nodes: 1000, measures: []measure{{"schedule", placing("anywhere", "")}}},
	{table: "rollout", servers: 1, nodes: 150, alone: true, measures: []measure{{"rollouts", (*visit).rollouts}}},
	{table: "scale", servers: 1, nodes: 3000, theirNodes: 500, readings: true, measures: []measure{{"scale", (*visit).scale}}},
	{table: "hollow", servers: 1, nodes: 5000, extra: true, measures: []measure{{"apart", placing("one on each node", apart)}}},
	{table: "hollow", servers: 1, nodes: 5000, extra: true, measures: []measure{{"zones", placing("over zones", overZones)}}},
	{table: "hollow", servers: 1, nodes: 5000, extra: true, measures: []measure{{"rest", (*visit).rest}}},
}

// selectPlans returns the plans of a table, cut to the named measures if there are any.
func selectPlans(table string, only []string) (selected []plan, err error) {
	var names []string
	for _, p := range plans {
		if p.table != table {
			continue
		}
		all := p.measures
		p.measures = nil
		for _, m := range all {
			names = append(names, m.name)
			if slices.Contains(only, m.name) || len(only) == 0 && !p.extra {
				p.measures = append(p.measures, m)
			}
		}
		if len(p.measures) > 0 {
			selected = append(selected, p)
		}
	}
	if len(names) == 0 {
		return nil, errUsage
	}
	for _, name := range only {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("-only %s: the table %s has %s", name, table, strings.Join(names, ","))
		}
	}
	return selected, nil
}
