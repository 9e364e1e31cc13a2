package judge

import (
	"fmt"
	"maps"
	"slices"
)

// Namespace is what the operator's run has found in a namespace at one moment.
type Namespace struct {
	Name string
	// Data has the copy that each usable PVC uses, by the PVC's name.
	Data map[string]Copy
	// Objects are listed by resource and name, such as pods/db-0.
	Objects map[string]Object
}

// Object is an API object. A restore must bring back its Content, but may give it another Identity.
type Object struct {
	Content, Identity string
}

// Add records that a token was written to a PVC after the namespace was read.
func (n Namespace) Add(claim, token string) {
	data := n.Data[claim]
	data.Tokens = append(slices.Clone(data.Tokens), token)
	n.Data[claim] = data
}

// RestoredFrom reports violations unless the namespace has exactly the tokens and the objects that were saved.
func (n Namespace) RestoredFrom(saved Namespace) (out []Violation) {
	for _, claim := range keysOf(saved.Data, n.Data) {
		want := saved.Data[claim]
		got, isUsable := n.Data[claim]
		switch {
		case !isUsable:
			out = append(out, n.violation(WrongRestore, claim, "the PVC is missing or unusable, and should have %v", want.Tokens))
		case !got.SameTokens(want):
			out = append(out, n.violation(WrongRestore, claim, "found %s, and expected %v", got, want.Tokens))
		}
	}
	for _, name := range keysOf(saved.Objects, n.Objects) {
		want, wasSaved := saved.Objects[name]
		got, exists := n.Objects[name]
		switch {
		case !exists:
			out = append(out, n.violation(WrongRestore, name, "it is missing"))
		case !wasSaved:
			out = append(out, n.violation(WrongRestore, name, "it should not exist"))
		case got.Content != want.Content:
			out = append(out, n.violation(WrongRestore, name, "found %q, and expected %q", got.Content, want.Content))
		}
	}
	return out
}

// UnchangedSince reports violations unless the namespace still has the same objects, and the same tokens in the same places.
func (n Namespace) UnchangedSince(before Namespace) (out []Violation) {
	for _, claim := range keysOf(before.Data, n.Data) {
		was := before.Data[claim]
		now := n.Data[claim]
		if now.place() != was.place() || !now.SameTokens(was) {
			out = append(out, n.violation(Touched, claim, "it had %s, and now has %s", was, now))
		}
	}
	for _, name := range keysOf(before.Objects, n.Objects) {
		if n.Objects[name] != before.Objects[name] {
			out = append(out, n.violation(Touched, name, "it was %+v, and now is %+v", before.Objects[name], n.Objects[name]))
		}
	}
	return out
}

// Erased reports a violation for each copy of the volumes that is still on a disk.
func Erased(volumes []string, disks []Copy) (out []Violation) {
	for _, c := range disks {
		if slices.Contains(volumes, c.Volume) {
			out = append(out, Violation{NotErased, c.Volume, "the disks still have " + c.String()})
		}
	}
	return out
}

func (n Namespace) violation(kind Kind, subject, format string, args ...any) Violation {
	return Violation{kind, subject + " in " + n.Name, fmt.Sprintf(format, args...)}
}

// keysOf returns the keys that either map has, in order.
func keysOf[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
