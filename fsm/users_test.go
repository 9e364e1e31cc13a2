package fsm_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/fsm"
)

func by(user string, op fsm.Op) fsm.Op {
	op.User = user
	return op
}

// releasedOp is the op of log format 2, as v0.4.0 decodes it. Never add a field to it.
type releasedOp struct {
	Verb       uint8  `cbor:"1,keyasint"`
	Resource   string `cbor:"2,keyasint"`
	Namespace  string `cbor:"3,keyasint,omitempty"`
	Name       string `cbor:"4,keyasint"`
	IfRevision uint64 `cbor:"5,keyasint,omitempty"`
	IfUID      string `cbor:"6,keyasint,omitempty"`
	Raw        []byte `cbor:"7,keyasint,omitempty"`
	Request    struct {
		ID    [16]byte `cbor:"1,keyasint"`
		Since uint64   `cbor:"2,keyasint,omitempty"`
	} `cbor:"8,keyasint,omitzero"`
}

// decodeAsReleased decodes an entry as strictly as the releases do, and fails where they would exit.
func decodeAsReleased(t *testing.T, data []byte) []releasedOp {
	t.Helper()
	mode, err := cbor.DecOptions{MaxArrayElements: 1 << 20, DupMapKey: cbor.DupMapKeyEnforcedAPF, ExtraReturnErrors: cbor.ExtraDecErrorUnknownField}.DecMode()
	if err != nil {
		t.Fatal(err)
	}
	var command struct {
		Ops []releasedOp `cbor:"1,keyasint"`
	}
	if err := mode.Unmarshal(data[1:], &command); err != nil || data[0] != 2 {
		t.Fatalf("a release cannot decode %x: %v", data, err)
	}
	return command.Ops
}

func TestTheFormatOfUsers(t *testing.T) {
	deletion := func(name string) fsm.Op { return fsm.Op{Verb: fsm.Delete, Resource: "pods", Name: name} }
	command := fsm.Command{Ops: []fsm.Op{deletion("a"), by("ann", deletion("b")), by("ann", deletion("c")), deletion("d")}}
	const golden = "02a10186" +
		"a301030264706f6473046161" +
		"a3010502600463616e6e" + // the marker of ann
		"a301030264706f6473046162" +
		"a301030264706f6473046163" +
		"a3010502600460" + // the marker of no user
		"a301030264706f6473046164"
	data, err := command.Encode()
	if got := hex.EncodeToString(data); err != nil || got != golden {
		t.Fatalf("got %s, %v\nwant %s", got, err, golden)
	}
	decoded, err := fsm.DecodeCommand(data)
	if diff := cmp.Diff(command, decoded); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func TestUsersReachTheEventsButNotTheState(t *testing.T) {
	users := []string{"ann", "", "eve", "bob"}
	ops := []fsm.Op{asked(1, create(cm("ns", "a", "1"))), create(cm("ns", "b", "1")), create(cm("ns", "b", "2")), remove(cm("ns", "a", ""))}
	anonymous := newStore()
	apply(t, anonymous, ops...)

	named := newStore()
	feed := named.Follow([]string{"configmaps"}, 0)
	defer feed.Close()
	for i := range ops {
		ops[i].User = users[i]
	}
	results := apply(t, named, ops...)
	if len(results) != len(ops) || results[2].Err == nil {
		t.Fatalf("the results do not match the ops: %+v", results)
	}
	var got []string
	for _, e := range feed.Take().Events {
		got = append(got, e.User)
	}
	if want := []string{"ann", "", "bob"}; !slices.Equal(got, want) {
		t.Errorf("got the users %q, want %q", got, want)
	}
	if named.View().Digest() != anonymous.View().Digest() || !bytes.Equal(snapshot(t, named), snapshot(t, anonymous)) {
		t.Error("the users have changed the state")
	}
}
