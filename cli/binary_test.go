package cli_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// The gRPC library adds 5 MB to the binary, and any new dependency can bring it along.
func TestHoltLinksNoGRPCLibrary(t *testing.T) {
	testkit.Slow(t)
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "..").Output()
	testkit.Must(t, err)
	if packages := string(out); strings.Contains(packages, "google.golang.org/grpc") || !strings.Contains(packages, "holt/agent/grpc") {
		t.Error("use agent/grpc; this names the importer: go mod why google.golang.org/grpc")
	}
}
