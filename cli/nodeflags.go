//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/yamlfile"
)

// load reads the configuration file, and checks the requirements that servers and agents have in common.
func (n *nodeFlags) load(cmd *cobra.Command) error {
	if n.config != "" {
		if err := fromFile(cmd, n.config); err != nil {
			return err
		}
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(strings.ToUpper(n.logLevel))); err != nil {
		return fmt.Errorf("invalid --log-level %q; use debug, info, warn or error", n.logLevel)
	}
	if os.Geteuid() != 0 {
		return errors.New("a node needs root; run it with sudo, or as a systemd service")
	}
	return nil
}

// fromFile sets flags from the keys of a YAML file. A flag that was set on the command line keeps its value.
func fromFile(cmd *cobra.Command, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	var values map[string]any
	if err := yamlfile.Unmarshal(data, &values); err != nil {
		return fmt.Errorf("--config %s: %w", path, err)
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		f := cmd.Flags().Lookup(key)
		if f == nil || key == "config" {
			return fmt.Errorf("--config %s: %q is not a setting; see %s --help", path, key, cmd.CommandPath())
		}
		if f.Changed {
			continue
		}
		text, err := flagText(values[key])
		if err == nil {
			err = setFlag(f, text)
		}
		if err != nil {
			return fmt.Errorf("--config %s: %s: %w", path, key, err)
		}
	}
	return nil
}

// setFlag sets a flag, and accepts YAML's spellings of booleans and numbers. For those types and for durations, it
// replaces the parser's error with a description of the expected value.
func setFlag(f *pflag.Flag, text string) error {
	expected := ""
	kind := f.Value.Type()
	switch {
	case kind == "bool":
		expected = "true or false"
		if value, ok := yamlfile.Bool(text); ok {
			text = strconv.FormatBool(value)
		}
	case kind == "duration":
		expected = "a duration with a unit, such as 90s, 1h30m or 2d"
	case strings.HasPrefix(kind, "int"), strings.HasPrefix(kind, "uint"):
		expected = "a whole number within the allowed range"
		if number, err := strconv.ParseFloat(text, 64); err == nil { // so 010 is ten, and 1e3 a thousand
			text = strconv.FormatFloat(number, 'f', -1, 64)
		}
	}
	err := f.Value.Set(text)
	if err != nil && expected != "" && !errors.Is(err, errDurationTooLong) {
		return errors.New("it must be " + expected)
	}
	f.Changed = err == nil
	return err
}

// flagText returns a YAML value as it would be written on the command line.
func flagText(value any) (string, error) {
	switch v := value.(type) {
	case string:
		return v, nil
	case bool:
		return strconv.FormatBool(v), nil
	case float64: // the type of all numbers in a YAML file
		return strconv.FormatFloat(v, 'f', -1, 64), nil
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			part, err := flagText(v[i])
			if err != nil {
				return "", err
			}
			parts[i] = part
		}
		return strings.Join(parts, ","), nil
	case nil:
		return "", errors.New("it has no value")
	}
	return "", errors.New("it must be a string, a number, a boolean or a list of these")
}

// resolve returns the node's name, which defaults to the hostname, and its join token. A node that has an identity in
// dataDir has already joined, so its token file may be gone.
func (n *nodeFlags) resolve(dataDir string) (name, token string, err error) {
	name = n.name
	if name == "" {
		if name, err = os.Hostname(); err != nil {
			return "", "", fmt.Errorf("read the hostname, which is the default for --name: %w", err)
		}
		name = strings.ToLower(name)
	}
	token, err = n.readToken()
	if errors.Is(err, fs.ErrNotExist) && hasIdentity(dataDir) {
		return name, "", nil
	}
	return name, token, err
}

// hasIdentity is also true for a damaged identity, which the server or the agent reports.
func hasIdentity(dataDir string) bool {
	_, err := pki.LoadIdentity(filepath.Join(dataDir, identityDir))
	return !errors.Is(err, fs.ErrNotExist)
}

// readToken returns the join token. It may be empty, because a node that has already joined does not need one.
func (n *nodeFlags) readToken() (string, error) {
	if n.tokenFile == "" {
		return n.token, nil
	}
	if n.token != "" {
		return "", errors.New("--token and --token-file cannot be used together")
	}
	data, err := os.ReadFile(n.tokenFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("--token-file: %w; copy it from the first server's data directory, or run holt token create", err)
	}
	if err != nil {
		return "", fmt.Errorf("--token-file: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}

// notifyReady tells systemd that the node is ready. Without systemd it does nothing.
func notifyReady() {
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		slog.Warn("failed to notify systemd that the node is ready", "error", err)
	}
}
