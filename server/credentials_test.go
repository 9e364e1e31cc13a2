package server

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestUnreadableStateIsNotOverwritten(t *testing.T) {
	c := &Config{DataDir: t.TempDir()}
	testkit.Must(t, os.WriteFile(c.path(raftDir), nil, 0o600)) // even root cannot list a file
	testkit.Must(t, os.WriteFile(c.path(gossipKeyFile), []byte("kept"), 0o600))
	if _, err := c.loadCredentials(t.Context()); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("got %v, want the error from listing the state", err)
	}
	key, err := os.ReadFile(c.path(gossipKeyFile))
	testkit.Must(t, err)
	if string(key) != "kept" {
		t.Error("the gossip key was overwritten")
	}
}

func TestAFailedCheckForAnInterruptedRestoreIsAnError(t *testing.T) {
	c := &Config{DataDir: filepath.Join(t.TempDir(), "file")}
	testkit.Must(t, os.WriteFile(c.DataDir, nil, 0o600))
	if err := checkRestoreFinished(c); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("got %v, want the error from Lstat", err)
	}
}
