package fsm

import (
	"slices"

	"github.com/holt-project/holt/internal/plaintext"
)

// MaxUser is the length of the longest user name in the log, in bytes. Longer names are shortened.
const MaxUser = 256

// setUser is the verb of a marker, which exists only in an encoded command. The marker's Name is the user of the ops that follow
// it, up to the next marker. A marker never affects the state.
const setUser Verb = 5

// withMarkers returns the ops with a marker wherever the user changes. It does not modify ops.
func withMarkers(ops []Op) []Op {
	markers := 0
	user := ""
	for i := range ops {
		if ops[i].User != user {
			user = ops[i].User
			markers++
		}
	}
	if markers == 0 {
		return ops
	}

	marked := make([]Op, 0, len(ops)+markers)
	user = ""
	for _, op := range ops {
		if op.User != user {
			user = op.User
			marked = append(marked, Op{Verb: setUser, Name: storableUser(user)})
		}
		marked = append(marked, op)
	}
	return marked
}

// withoutMarkers is the inverse of withMarkers, and works in place. It accepts any marker, because an undecodable entry would
// stop every server.
func withoutMarkers(ops []Op) []Op {
	user := ""
	for i := range ops {
		if ops[i].Verb == setUser {
			user = storableUser(ops[i].Name)
		}
		ops[i].User = user
	}
	return slices.DeleteFunc(ops, func(op Op) bool { return op.Verb == setUser })
}

// storableUser shortens a name to MaxUser. It also drops invalid UTF-8, which would make the whole entry undecodable.
func storableUser(name string) string { return plaintext.Clip(name, MaxUser, "…") }
