package copies

import (
	"reflect"
	"strconv"
	"strings"
	"testing"
)

const (
	both     = "*a1=Current b2=Current"
	stale    = "*a1=Current b2=Stale"
	joining  = "*a1=Current b2=Joining"
	replaced = "*a1=Current b2=Retired c3=Stale"
	refused  = ""
)

// specOf reads words such as "*a1=Current,failed", which is the primary's copy on node a with the ID 1. Without a star the
// volume is not replicated. The copies have an image, unless they are marked "new".
func specOf(text string) Spec {
	var s Spec
	for word := range strings.FieldsSeq(text) {
		name, rest, isCopy := strings.Cut(word, "=")
		if !isCopy {
			*map[string]*bool{"restored": &s.Mirror.Restored, "inUse": &s.Mirror.InUse, "accepted": &s.Mirror.LossAccepted}[word] = true
			continue
		}
		name, primary := strings.CutPrefix(name, "*")
		state, mark, _ := strings.Cut(rest, ",")
		c := Copy{Node: name[:1], State: State(state), Size: 1, Failed: mark == "failed"}
		c.ID, _ = strconv.ParseInt(name[1:], 10, 64)
		if mark == "new" {
			c.Size = 0
		} else if to, moves := strings.CutPrefix(mark, "to:"); moves {
			c.MoveTo = to
		}
		s.Copies = append(s.Copies, c)
		if primary {
			s.Mirror = &Mirror{Primary: c.Node, Port: 17000, Secret: "old"}
		}
	}
	return s
}

type changeCase struct{ from, node, want string }

// checkChange tries a change in each case. also, unless nil, makes the rest of an allowed change.
func checkChange(t *testing.T, change func(*Spec, string) bool, also func(want, got *Spec), cases []changeCase) {
	t.Helper()
	for _, c := range cases {
		got := specOf(c.from)
		want := specOf(c.from)
		allowed := change(&got, c.node)
		if c.want != refused {
			want = specOf(c.want)
			if also != nil {
				also(&want, &got)
			}
		}
		if allowed != (c.want != refused) || !reflect.DeepEqual(got, want) {
			t.Errorf("%q and node %s: allowed is %t with %+v and %+v, want %q", c.from, c.node, allowed, got, got.Mirror, c.want)
		}
	}
}

func TestNamePrimary(t *testing.T) {
	checkChange(t, (*Spec).NamePrimary, nil, []changeCase{
		{both + " inUse accepted", "b", "a1=Current *b2=Current"},
		{"*a1=Joining b2=Current", "b", "a1=Joining *b2=Current"},
		{both + " inUse", "a", refused},
		{both, "c", refused},
		{stale, "b", refused},
		{joining, "b", refused},
		{replaced, "b", refused},
	})
}

func TestReplace(t *testing.T) {
	newSecret := func(want, _ *Spec) { want.Mirror.Secret = "new" }
	by := func(to string) func(*Spec, string) bool {
		return func(s *Spec, node string) bool { return s.Replace(node, to, "new") }
	}
	checkChange(t, by("c"), newSecret, []changeCase{
		{stale + ",to:c", "b", "*a1=Current b2=Retired c3=Stale,new"},
		{"*a7=Current b2=Stale", "b", "*a7=Current b2=Retired c8=Stale,new"},
		{replaced + ",failed", "c", "*a1=Current b2=Retired c4=Stale,new"},
		{both, "b", refused},
		{joining, "b", refused},
		{stale, "a", refused},
		{stale, "d", refused},
		{stale + " restored", "b", refused},
		{"*a1=Current b3=Stale c2=Retired", "b", refused},
		{"*c1=Current b2=Stale", "b", refused},
	})
}

func TestFencePeer(t *testing.T) {
	checkChange(t, (*Spec).FencePeer, func(want, _ *Spec) { want.Mirror.Counter = 1 }, []changeCase{
		{both + " inUse", "a", stale + " inUse"},
		{joining, "a", stale},
		{stale, "a", stale},
		{"*a1=Current b2=Retired c3=Current", "a", replaced},
		{both, "b", refused},
		{both, "c", refused},
		{"*a1=Joining b2=Current", "a", refused},
		{"*a1=Joining b2=Current", "b", refused},
		{both + " restored", "a", refused},
		{"*a1=Current", "a", refused},
	})
}

func TestConfirmPeer(t *testing.T) {
	checkChange(t, (*Spec).ConfirmPeer, nil, []changeCase{
		{joining, "a", both},
		{stale, "a", both},
		{replaced, "a", "*a1=Current b2=Retired c3=Current"},
		{stale + " restored", "a", both},
		{stale + " restored", "b", both},
		{joining, "b", refused},
		{"*a1=Joining b2=Current", "a", refused},
		{"*a1=Joining b2=Current", "b", refused},
		{replaced + " restored", "b", refused},
		{stale + " restored", "c", refused},
		{"*a1=Current", "a", refused},
	})
}

func TestJoin(t *testing.T) {
	checkChange(t, (*Spec).Join, func(want, got *Spec) { want.Mirror.Counter = got.Mirror.Counter }, []changeCase{
		{stale, "b", joining},
		{both, "b", joining},
		{joining, "b", joining},
		{both, "a", "*a1=Joining b2=Current"},
		{stale + " restored", "a", "*a1=Joining b2=Current"},
		{stale, "a", refused},
		{joining, "a", refused},
		{replaced, "b", refused},
		{both, "c", refused},
		{"*a1=Current", "a", refused},
	})
}

func TestAcceptLoss(t *testing.T) {
	accept := func(s *Spec, node string) bool { return s.AcceptLoss(node, "new") }
	checkChange(t, accept, func(want, _ *Spec) {
		want.Mirror.Secret = "new"
		want.Mirror.Counter = 1
	}, []changeCase{
		{stale + " inUse", "b", "a3=Stale,new *b2=Current accepted"},
		{"*a1=Current,failed b2=Joining,to:c", "b", "a3=Stale,new *b2=Current accepted"},
		{both + " restored", "a", "*a1=Current b3=Stale,new accepted"},
		{replaced, "c", "a4=Stale,new b2=Retired *c3=Current accepted"},
		{stale + ",new", "b", refused},
		{replaced, "b", refused},
		{stale, "c", refused},
		{"*a1=Current", "a", refused},
	})
}

func TestBeginMove(t *testing.T) {
	checkChange(t, (*Spec).BeginMove, func(want, _ *Spec) { want.LastMove = want.Copies[1].ID }, []changeCase{
		{"a4=Current", "b", "a4=Current b5=Joining,new"},
		{"a1=Current", "a", refused},
		{"a1=Current b2=Joining", "c", refused},
		{"a1=Retired b2=Current", "c", refused},
		{"a1=Retired", "b", refused},
		{"*a1=Current", "b", refused},
	})
}

func TestFinishMove(t *testing.T) {
	checkChange(t, func(s *Spec, _ string) bool { return s.FinishMove(2) }, nil, []changeCase{
		{"a1=Current b2=Joining", "", "a1=Retired b2=Current"},
		{"a1=Current b3=Joining", "", refused},
		{"a1=Current b2=Joining,failed", "", refused},
		{"a1=Current b2=Retired", "", refused},
		{"b2=Joining", "", refused},
		{joining, "", refused},
	})
}

func TestCancelMove(t *testing.T) {
	checkChange(t, (*Spec).CancelMove, nil, []changeCase{
		{"a1=Current b2=Joining", "a", "a1=Current b2=Retired"},
		{"a1=Current b2=Joining", "b", refused},
		{"a1=Current b2=Joining", "c", refused},
		{"a1=Retired b2=Current", "b", refused},
		{joining, "a", refused},
	})
}

func TestACancelledMoveCannotFinishTheNextMove(t *testing.T) {
	s := specOf("a1=Current")
	s.BeginMove("b")
	first := s.Arriving().ID
	s.CancelMove("a")
	s.Copies = s.Copies[:1]
	if !s.BeginMove("b") || s.FinishMove(first) {
		t.Errorf("got %+v", s)
	}
}

func TestLoss(t *testing.T) {
	const (
		data = "loses its data"
		one  = "loses one of its two copies"
		only = "loses its only Current copy"
	)
	for _, c := range []changeCase{
		{"a1=Current", "a", data},
		{"a1=Current", "b", ""},
		{"a1=Current b2=Joining", "a", data},
		{"a1=Current b2=Joining", "b", ""},
		{"a1=Retired b2=Current", "a", ""},
		{both, "a", one},
		{stale, "b", one},
		{replaced, "b", ""},
		{stale, "a", only},
		{joining, "a", only},
		{both + ",failed", "a", only},
		{both + " restored", "a", only},
		{"*a1=Current", "a", only},
	} {
		if s := specOf(c.from); s.Loss(c.node) != c.want {
			t.Errorf("%q without node %s: %q, want %q", c.from, c.node, s.Loss(c.node), c.want)
		}
	}
}
