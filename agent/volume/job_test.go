package volume

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestAMountIsRetriedSoonAfterALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The restore ends in the middle of the longest delay, and the leader releases the claim a moment later.
		unlocked := make(chan struct{})
		const restoreTime = time.Hour + 7*time.Second
		time.AfterFunc(restoreTime, func() { close(unlocked) })
		start := time.Now()
		released := start.Add(restoreTime + 500*time.Millisecond)

		retry := mountRetry{delay: mountBackoff.First}
		attempts := 0
		for ; time.Now().Before(released); attempts++ {
			failure := LockedError{Unlocked: unlocked}
			if time.Since(start) >= restoreTime {
				failure.Unlocked = make(chan struct{})
			}
			retry.await(t.Context(), fmt.Errorf("wrapped: %w", failure))
		}
		if late := time.Since(released); late > time.Second || attempts > 400 {
			t.Errorf("the volume is mounted %s after its release, and after %d attempts", late, attempts)
		}
	})
}
