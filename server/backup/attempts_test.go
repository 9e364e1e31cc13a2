package backup

import (
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

func TestARepeatedRestoreWaitsUntilTheLeaderDropsASilentUpload(t *testing.T) {
	for name, c := range map[string]struct {
		busyFor  time.Duration
		succeeds bool
	}{
		"the previous attempt": {90 * time.Second, true},
		"another long restore": {time.Hour, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			notices := 0
			client := &Client{Repeating: func(error) { notices++ }}
			began := time.Now()
			err := client.retryWhileBusy(t.Context(), func() error {
				if time.Since(began) < c.busyFor {
					return apierrors.NewConflict(schema.GroupResource{}, "", ErrBusy)
				}
				return nil
			})
			if (err == nil) != c.succeeds || notices != 1 || time.Since(began) > 125*time.Second {
				t.Errorf("behind %s: got %v after %s and %d notices", name, err, time.Since(began), notices)
			}
		})
	}
}
