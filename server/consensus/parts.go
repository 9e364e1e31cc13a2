package consensus

import (
	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// sendInParts sends the entries of args in messages of at most limit bytes. A larger entry is sent alone. Each part is
// an ordinary message, so every release understands it.
//
// If a later part fails, args is shortened to the delivered entries, and the call succeeds. The library reads the
// follower's progress from args, and runs into the failure again with its next message.
func sendInParts(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, limit int64,
	send func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error) error {
	part := *args
	delivered := 0
	for {
		part.Entries = firstPart(args.Entries[delivered:], limit)
		var answer raft.AppendEntriesResponse
		err := send(&part, &answer)
		failed := err != nil || !answer.Success
		if failed && delivered > 0 {
			args.Entries = args.Entries[:delivered]
			return nil
		}
		*resp = answer
		delivered += len(part.Entries)
		if failed || delivered == len(args.Entries) || seededbugs.On(seededbugs.LostPartCounted) {
			return err
		}
		last := args.Entries[delivered-1]
		part.PrevLogEntry = last.Index
		part.PrevLogTerm = last.Term
	}
}

// firstPart returns the leading entries that fit into limit bytes, and at least one entry if there is any.
func firstPart(entries []*raft.Log, limit int64) []*raft.Log {
	for i, l := range entries {
		limit -= entrySize(l)
		if limit < 0 && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
