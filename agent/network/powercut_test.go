package network_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// A power cut can leave the record of addresses empty. Only attached pods make that an error.
func TestTornRecordOfAddresses(t *testing.T) {
	n := oneNode(t)
	tear := func() {
		if err := os.WriteFile(filepath.Join(n.cfg.StateDir, "addresses.json"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tear()
	n.setup(t)
	if _, err := n.net.Attach(t.Context(), "pod", nstest.New(t).Path()); err != nil {
		t.Fatal(err)
	}
	tear()
	err := n.Do(func() error {
		_, err := network.Setup(t.Context(), n.cfg, slog.New(slog.DiscardHandler))
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "is damaged") {
		t.Errorf("beside an attached pod: %v", err)
	}
}
