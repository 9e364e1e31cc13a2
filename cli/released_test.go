package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestReleasedCommandsStay holds the commands, flags and configuration keys of testdata/released.txt. Additions are free.
func TestReleasedCommandsStay(t *testing.T) {
	data, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		command, flag, hasFlag := strings.Cut(strings.TrimSpace(line), ": ")
		cmd, rest, err := newRoot().Find(strings.Fields(command))
		if err != nil || len(rest) > 0 {
			t.Errorf("holt %s is gone", command)
			continue
		}
		if !hasFlag {
			continue
		}
		words := append(strings.Fields(flag), "", "") // a flag for an address has no type name
		name := words[0]
		kind := words[1]
		shorthand := words[2]
		if f := cmd.Flag(name); f == nil || f.Value.Type() != kind || shorthand != "" && f.Shorthand != shorthand {
			t.Errorf("holt %s --%s is gone or has changed", command, flag)
		}
		if cmd.Flag("config") != nil && name != "config" {
			if err := tryConfigKey(t, command, name, kind); err != nil {
				t.Errorf("holt %s: configuration key %s: %v", command, name, err)
			}
		}
	}
	for _, command := range []string{"server", "agent"} {
		if tryConfigKey(t, command, "nonsense", "string") == nil {
			t.Errorf("holt %s takes an unknown key, so this test shows nothing about keys", command)
		}
	}
}

// tryConfigKey has a command read a file with one key. A bad log level ends the command before it starts anything.
func tryConfigKey(t *testing.T, command, key, kind string) error {
	value, ok := map[string]string{"duration": "1s", "size": "1Gi", "stringSlice": "[a, b]", "stringToString": "a=b", "": "192.0.2.1"}[kind]
	if !ok {
		value = "1"
	}
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte(key+": "+value), 0o600); err != nil {
		return err
	}
	_, err := holt(command, "--config", file, "--log-level", "loud")
	if err == nil || !strings.Contains(err.Error(), `--log-level "loud"`) {
		return fmt.Errorf("want only the log level refused, got: %v", err)
	}
	return nil
}
