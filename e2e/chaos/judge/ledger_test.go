package judge

import (
	"slices"
	"testing"
)

func copyOn(node string, tokens ...string) Copy {
	return Copy{Volume: "v", Host: "host-" + node, Node: node, Tokens: tokens}
}

func rowOn(node, health string) Row { return Row{Volume: "v", Nodes: []string{node}, Health: health} }

// viewOn has the token on one node, and a row for it.
func viewOn(node, health string) View {
	return View{Disks: []Copy{copyOn(node, "t1")}, Rows: []Row{rowOn(node, health)}}
}

func newLedger() *Ledger {
	return &Ledger{Trash: true, Tokens: []Token{{Name: "t1", Volume: "v", ClaimUID: "uid"}}}
}

func checkKinds(t *testing.T, got []Violation, want ...Kind) {
	t.Helper()
	var kinds []Kind
	for _, v := range got {
		kinds = append(kinds, v.Kind)
	}
	if !slices.Equal(kinds, want) {
		t.Errorf("got %v, want the kinds %v", got, want)
	}
}

func TestEachRuleOfTheLedgerCanFail(t *testing.T) {
	moved := []Copy{copyOn("b", "t1")}
	deleted := func(l *Ledger) { l.Delete("v", []Copy{copyOn("a", "t1")}) }
	twoCopies := View{Disks: []Copy{copyOn("a", "t1"), copyOn("b", "t1")}, Rows: []Row{rowOn("a", Healthy), rowOn("b", Unclaimed)}}
	adoptable := rowOn("b", Unclaimed)
	adoptable.Command = "holt volume adopt v db -n shop --node b"
	clone := Copy{Volume: "clone", Node: "a", Tokens: []string{"t1"}}
	for name, c := range map[string]struct {
		before func(*Ledger)
		view   View
		want   []Kind
	}{
		"in use":  {view: viewOn("a", Healthy)},
		"erased":  {want: []Kind{Lost}},
		"emptied": {view: View{Disks: []Copy{copyOn("a")}, Rows: []Row{rowOn("a", Healthy)}}, want: []Kind{Lost}},
		"only in another volume": {
			view: View{Disks: []Copy{clone}, Rows: []Row{{Volume: "clone", Nodes: []string{"a"}}}}, want: []Kind{Lost}},
		"missing in a clone": {
			before: func(l *Ledger) { l.Clone(copyOn("a", "t1"), "clone", 2) }, view: viewOn("a", Healthy), want: []Kind{Lost}},
		"without a row":             {view: View{Disks: moved}, want: []Kind{Hidden}},
		"healthy on the old node":   {view: View{Disks: moved, Rows: []Row{rowOn("a", Healthy)}}, want: []Kind{Hidden, FalselyHealthy}},
		"listed on the new node":    {view: View{Disks: moved, Rows: []Row{rowOn("a", Unavailable), adoptable}}},
		"listed without a way back": {view: viewOn("b", Unavailable), want: []Kind{BadAdvice}},
		"unknown for good":          {view: viewOn("a", Unknown), want: []Kind{Stuck}},
		"trashed by itself":         {view: viewOn("a", Trashed), want: []Kind{WronglyTrashed}},
		"deleted":                   {before: deleted, view: viewOn("a", Trashed)},
		"deleted past the trash":    {before: deleted, want: []Kind{Lost}},
		"deleted without a trash": {before: func(l *Ledger) {
			l.Trash = false
			deleted(l)
		}},
		"trashed again after an adoption": {before: func(l *Ledger) {
			deleted(l)
			l.Keep(copyOn("a"))
		}, view: viewOn("a", Trashed), want: []Kind{WronglyTrashed}},
		"gone with the trash": {before: func(l *Ledger) {
			deleted(l)
			l.EmptyTrash(viewOn("a", Trashed))
		}},
		"gone with the trash, although a restore brought it back": {before: func(l *Ledger) {
			deleted(l)
			l.EmptyTrash(viewOn("a", Healthy))
		}, want: []Kind{Lost}},
		"gone with the trash, although nobody deleted it": {
			before: func(l *Ledger) { l.EmptyTrash(viewOn("a", Trashed)) }, want: []Kind{Lost}},
		"gone with its only disk":    {before: func(l *Ledger) { l.DestroyDisk("host-a", viewOn("a", Healthy)) }},
		"gone with another disk":     {before: func(l *Ledger) { l.DestroyDisk("host-b", viewOn("a", Healthy)) }, want: []Kind{Lost}},
		"gone with one of two disks": {before: func(l *Ledger) { l.DestroyDisk("host-a", twoCopies) }, want: []Kind{Lost}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLedger()
			if c.before != nil {
				c.before(l)
			}
			checkKinds(t, l.Violations(c.view), c.want...)
		})
	}
}

func TestOnlyANewVolumeIsHealthyWithoutFiles(t *testing.T) {
	var nothingOwed Ledger
	view := View{Rows: []Row{rowOn("a", Healthy)}}
	checkKinds(t, nothingOwed.Violations(view), FalselyHealthy)
	view.NeverMounted = []string{"v"}
	checkKinds(t, nothingOwed.Violations(view))
	checkKinds(t, newLedger().Violations(view), Lost)
	view.Disks = []Copy{copyOn("b", "t1")}
	checkKinds(t, newLedger().Violations(view), Hidden, FalselyHealthy)
}

func TestBackupsMustOpenAndTheTokenMustWork(t *testing.T) {
	var l Ledger
	checkKinds(t, l.Violations(View{Backups: map[string]string{"a": "ring"}}))
	checkKinds(t, l.Violations(View{Backups: map[string]string{"a": "ring", "b": ""}}), UnreadableBackup)
	checkKinds(t, l.Violations(View{TokenError: "401"}), DeadToken)
}

func TestAPodMustStartWithItsClaimsData(t *testing.T) {
	next := Token{Name: "t2", Volume: "v", ClaimUID: "uid"}
	data := copyOn("a", "t1")
	empty := copyOn("b", "t2")
	checkKinds(t, newLedger().Acknowledge(next, empty, []Copy{data, empty}), StartedEmpty)

	both := copyOn("a", "t1", "t2")
	checkKinds(t, newLedger().Acknowledge(next, both, []Copy{both}))

	replaced := newLedger()
	replaced.GiveUp(data)
	checkKinds(t, replaced.Acknowledge(next, empty, []Copy{data, empty}))

	other := Copy{Volume: "other", Node: "b", Tokens: []string{"t2"}}
	next.Volume = "other"
	checkKinds(t, newLedger().Acknowledge(next, other, []Copy{data, other}), StartedEmpty)
	next.ClaimUID = "a new claim with the old name"
	checkKinds(t, newLedger().Acknowledge(next, other, []Copy{data, other}))
}

func TestARestoreOwesTheTokensOfItsBackup(t *testing.T) {
	l := newLedger()
	l.Tokens = append(l.Tokens, Token{Name: "elsewhere", Volume: "v"})
	restored := copyOn("a", "t0")
	l.Restore(copyOn("a", "t1"), restored, 2)
	rows := []Row{rowOn("a", Healthy), rowOn("b", Unclaimed)}
	other := copyOn("b", "elsewhere")
	checkKinds(t, l.Violations(View{Disks: []Copy{restored, other}, Rows: rows}))
	checkKinds(t, l.Violations(View{Disks: []Copy{copyOn("a", "t1"), other}, Rows: rows}), Lost)
	checkKinds(t, l.Violations(View{Disks: []Copy{restored}, Rows: rows}), Lost)
}
