package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestEveryTestIsListedOrLeftOutForAReason(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.Mkdir(filepath.Join(dir, "rest"), 0o755))
	for name, text := range map[string]string{
		"first.txt":       "a listed test\n",
		"rest/second.txt": "# The reason.\ndiffers: a different test\n",
		leftOutFile:       "# They need a cloud.\n\\[Provider:\n",
	} {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	covered := []string{"a listed test", "a different test", "a test [Conformance]", "a test [Provider:gce]"}
	testkit.Must(t, checkCoverage(covered, dir))

	err := checkCoverage(append(covered, "a new test"), dir)
	if err == nil || !strings.HasSuffix(err.Error(), ":\na new test") {
		t.Errorf("the error is %v, want one that shows only the new test", err)
	}
}
