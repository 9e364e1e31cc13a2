package consensus

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

func TestOnlyDeliveredPartsCount(t *testing.T) {
	for name, test := range map[string]struct {
		failsAt int // the number of a message
		err     error
		want    string
	}{
		"all arrive":            {0, nil, "[9/1+2 11/2+1 12/3+2]: 5 entries, true, <nil>"},
		"the first is rejected": {1, nil, "[9/1+2]: 5 entries, false, <nil>"},
		"the first is lost":     {1, errors.New("reset"), "[9/1+2]: 5 entries, false, reset"},
		"the second is lost":    {2, errors.New("reset"), "[9/1+2 11/2+1]: 2 entries, true, <nil>"},
		"the third is rejected": {3, nil, "[9/1+2 11/2+1 12/3+2]: 3 entries, true, <nil>"},
	} {
		args := &raft.AppendEntriesRequest{PrevLogEntry: 9, PrevLogTerm: 1}
		resp := &raft.AppendEntriesResponse{}
		for i, size := range []int{300, 300, 5000, 300, 300} {
			args.Entries = append(args.Entries, &raft.Log{Index: uint64(10 + i), Term: uint64(2 + i/2), Data: make([]byte, size)})
		}
		var sent []any
		err := sendInParts(args, resp, 1000, func(m *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
			sent = append(sent, fmt.Sprintf("%d/%d+%d", m.PrevLogEntry, m.PrevLogTerm, len(m.Entries)))
			answer.Success = len(sent) != test.failsAt
			if !answer.Success {
				return test.err
			}
			return nil
		})
		if got := fmt.Sprintf("%v: %d entries, %t, %v", sent, len(args.Entries), resp.Success, err); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
