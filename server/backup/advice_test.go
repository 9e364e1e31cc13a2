package backup

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
)

func TestAMissingKeyComesWithANextStep(t *testing.T) {
	w := httptest.NewRecorder()
	handlerErrors.Write(w, fmt.Errorf("%w: 3f9a", ErrSealed))
	if !strings.Contains(w.Body.String(), "3f9a: pass --keyring") {
		t.Error(w.Body)
	}
}

func TestAFullDiskNeedsSpaceBeforeARestore(t *testing.T) {
	for cause, want := range map[error]string{
		ErrDiskFull:    "free some space there first",
		syscall.ENOSPC: "free some space there first",
		syscall.EACCES: "fix that directory, or pass --no-backup",
	} {
		if got := adviceIfNotSaved(fmt.Errorf("write: %w", cause)); !strings.HasPrefix(got, want) {
			t.Errorf("after %v, got %q, want %q", cause, got, want)
		}
	}
}
