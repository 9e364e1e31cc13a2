package volume

import (
	"context"
	"maps"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheRestoreOfANodeFindsAClaimThatAKilledCommandWasReplacing(t *testing.T) {
	testkit.Slow(t)
	api := startServer(t)
	request := volumebackup.Restore{Backup: "backup", Volume: "lost"}
	// The first write saves the claim, the second deletes it, and the third creates it again.
	for _, lastWrite := range []int{2, 3} {
		s := newScene(t, api)
		s.use(s.data("local"), "a")
		s.decorateClaim()
		old := s.boundClaim()
		next := successor(old)
		maps.Copy(next.Annotations, request.Annotations())
		s.locked(func() { s.lastWrite = lastWrite })
		_ = s.replaceClaim(s.context(), old, next) // it is interrupted
		s.locked(func() { s.lastWrite = 0 })

		// No agent fills the new claim, so the command would keep waiting.
		ctx, cancel := context.WithCancel(s.context())
		done := make(chan error, 1)
		go func() { done <- s.RestoreNode(ctx, "gone", "", func(string) error { return nil }) }()
		testkit.Await(t, "the claim asks for its backup, and is no longer saved", func() bool {
			claim, _ := s.findClaim(ctx, s.name, "data")
			saved, err := s.nextClaim(ctx, s.name, "data")
			return volumebackup.IsRestoring(claim) && saved == nil && err == nil
		})
		cancel()
		<-done
		s.wantDecorated()
	}
}
