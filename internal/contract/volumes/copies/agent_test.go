package copies

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const deleted = "deleted "

// recordOf is specOf for a record whose text may begin with deleted.
func recordOf(text string) *VolumeCopies {
	text, going := strings.CutPrefix(text, deleted)
	record := &VolumeCopies{Spec: specOf(text)}
	record.Spec.Capacity = 5
	if going {
		record.DeletionTimestamp = new(metav1.Now())
	}
	return record
}

func TestRemovable(t *testing.T) {
	for text, want := range map[string]bool{ // on node b
		"b2=Retired a3=Current":                      true,
		"*a1=Current b2=Retired c3=Current":          true,
		"*a1=Current b2=Retired c4=Current d3=Stale": false,
		"*a1=Current b2=Retired c3=Current restored": false,
		"*a1=Current b2=Retired c3=Joining":          false,
		"b2=Retired a3=Current,failed":               false,
		replaced:                                     false,
		stale:                                        false,
		both:                                         false,
		"a1=Current":                                 false,
		deleted + "a1=Current":                       false,
		deleted + both:                               true,
		deleted + replaced + " restored":             true,
	} {
		if got := recordOf(text).Removable("b"); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}

func TestCheckAgentWrite(t *testing.T) {
	type write = func(*Spec)
	by := func(change func(*Spec, string) bool, node string) write { return func(s *Spec) { change(s, node) } }
	state := func(node string, to State) write { return func(s *Spec) { s.On(node).State = to } }
	report := func(node string) write {
		return func(s *Spec) {
			c := s.On(node)
			c.Size = 9
			c.Problem = "no luck"
			c.Failed = true
			c.Waiting = true
			c.Address = "10.0.0.1"
		}
	}
	remove := func(node string) write {
		return func(s *Spec) { s.Copies = slices.DeleteFunc(s.Copies, func(c Copy) bool { return c.Node == node }) }
	}
	all := func(writes ...write) write {
		return func(s *Spec) {
			for _, w := range writes {
				w(s)
			}
		}
	}
	capacity := func(bytes int64) write { return func(s *Spec) { s.Capacity = bytes } }
	open := func(s *Spec) { s.Mirror.InUse = !s.Mirror.InUse }
	accept := func(s *Spec) { s.Mirror.LossAccepted = !s.Mirror.LossAccepted }
	const moving = "a1=Current b2=Joining"

	// Each write is tried by all nodes. Only the named ones may make it.
	for name, c := range map[string]struct {
		from  string
		write write
		nodes string
	}{
		"a report":                     {both, report("b"), "b"},
		"a report of a Retired copy":   {replaced, report("b"), "b"},
		"a report of a sized volume":   {moving, report("a"), "a"},
		"two reports":                  {both, all(report("a"), report("b")), ""},
		"more capacity":                {both, capacity(6), "ab"},
		"more capacity, a Stale peer":  {stale, capacity(6), "a"},
		"less capacity":                {both, capacity(0), ""},
		"opening":                      {both, open, "a"},
		"closing":                      {both + " inUse", open, "a"},
		"the end of an accepted loss":  {stale + " accepted", accept, "a"},
		"an accepted loss":             {stale, accept, ""},
		"a fence":                      {both, by((*Spec).FencePeer, "a"), "a"},
		"a repeated fence":             {stale, by((*Spec).FencePeer, "a"), "a"},
		"a fence with a report":        {both, all(by((*Spec).FencePeer, "a"), report("a"), open), "a"},
		"a fence without the counter":  {both, state("b", Stale), ""},
		"a fence of the primary":       {both, all(state("a", Stale), func(s *Spec) { s.Mirror.Counter++ }), ""},
		"a fence after a restore":      {both + " restored", all(state("b", Stale), func(s *Spec) { s.Mirror.Counter++ }), ""},
		"a confirmation":               {joining, state("b", Current), "a"},
		"a confirmation of a primary":  {"*a1=Joining b2=Current", state("a", Current), ""},
		"a meeting after a restore":    {stale + " restored", by((*Spec).ConfirmPeer, "a"), "ab"},
		"the mark Restored removed":    {stale + " restored", func(s *Spec) { s.Mirror.Restored = false }, ""},
		"a join":                       {stale, by((*Spec).Join, "b"), "b"},
		"a join of the last data":      {stale, state("a", Joining), ""},
		"a join with more capacity":    {both, all(by((*Spec).Join, "b"), capacity(6)), ""},
		"a new primary":                {both, by((*Spec).NamePrimary, "b"), ""},
		"a replacement":                {stale, func(s *Spec) { s.Replace("b", "c", s.Mirror.Secret) }, ""},
		"a promotion":                  {stale, func(s *Spec) { s.AcceptLoss("b", s.Mirror.Secret) }, ""},
		"a Retired copy that returns":  {replaced, state("b", Current), ""},
		"the begin of a move":          {"a1=Current", by((*Spec).BeginMove, "b"), ""},
		"the end of a move":            {moving, func(s *Spec) { s.FinishMove(2) }, ""},
		"a cancelled move":             {moving, by((*Spec).CancelMove, "a"), "a"},
		"the removal of a source":      {"a1=Retired b2=Current", remove("a"), "a"},
		"a removal before the resync":  {replaced, remove("b"), ""},
		"the removal of a used copy":   {both, remove("b"), ""},
		"a removal after the deletion": {deleted + both, remove("b"), "b"},
		"the removal of both copies":   {deleted + both, all(remove("a"), remove("b")), ""},
		"a second copy on a node":      {both, func(s *Spec) { s.Copies = append(s.Copies, s.Copies[1]) }, ""},
		"no mirror":                    {both, func(s *Spec) { s.Mirror = nil }, ""},
		"a mirror":                     {"a1=Current", func(s *Spec) { s.Mirror = &Mirror{Primary: "a"} }, ""},
	} {
		old := recordOf(c.from)
		next := recordOf(c.from).Spec
		c.write(&next)
		for _, node := range []string{"a", "b", "c", "d"} {
			if err := CheckAgentWrite(old, &next, node); (err == nil) != strings.Contains(c.nodes, node) {
				t.Errorf("%s, by node %s: %v", name, node, err)
			}
		}
		if !reflect.DeepEqual(old.Spec, recordOf(c.from).Spec) {
			t.Errorf("%s: the check has changed the stored record", name)
		}
	}
}

// A field that is added later is refused too, until it is listed here.
func TestAnAgentWritesNoOtherField(t *testing.T) {
	allowed := []string{"Capacity", "Size", "Problem", "Failed", "Waiting", "Address", "InUse"}
	old := recordOf(both)
	for _, part := range []func(*Spec) any{
		func(s *Spec) any { return s }, func(s *Spec) any { return s.On("a") }, func(s *Spec) any { return s.Mirror },
	} {
		for field := range reflect.TypeOf(part(&old.Spec)).Elem().Fields() {
			next := old.Spec.Clone()
			switch value := reflect.ValueOf(part(&next)).Elem().FieldByIndex(field.Index); value.Kind() {
			case reflect.String:
				value.SetString(value.String() + "x")
			case reflect.Bool:
				value.SetBool(true)
			case reflect.Int32, reflect.Int64:
				value.SetInt(value.Int() + 1)
			default:
				value.SetZero()
			}
			if err := CheckAgentWrite(old, &next, "a"); (err == nil) != slices.Contains(allowed, field.Name) {
				t.Errorf("%s: %v", field.Name, err)
			}
		}
	}
}
