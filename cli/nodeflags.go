//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/internal/yamlfile"
)

// load takes flags that were not given from the configuration file, and checks what all nodes need.
func (n *nodeFlags) load(cmd *cobra.Command) error {
	if n.config != "" {
		if err := fromFile(cmd, n.config); err != nil {
			return err
		}
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(strings.ToUpper(n.logLevel))); err != nil {
		return fmt.Errorf("--log-level %q: it is one of debug, info, warn and error", n.logLevel)
	}
	if os.Geteuid() != 0 {
		return errors.New("a node needs root: run it with sudo, or as a systemd service")
	}
	return nil
}

// fromFile sets the flags that a YAML file names, unless they were given.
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
			return fmt.Errorf("--config %s: %q is not a setting: see %s --help", path, key, cmd.CommandPath())
		}
		if f.Changed {
			continue
		}
		given, err := text(values[key])
		if err == nil {
			err = setFlag(f, given)
		}
		if err != nil {
			return fmt.Errorf("--config %s: %s: %w", path, key, err)
		}
	}
	return nil
}

// setFlag takes YAML's spellings of booleans and numbers. It explains the types whose own errors are in Go's words.
func setFlag(f *pflag.Flag, given string) error {
	want := ""
	switch kind := f.Value.Type(); {
	case kind == "bool":
		want = "true or false"
		if value, ok := yamlfile.Bool(given); ok {
			given = strconv.FormatBool(value)
		}
	case kind == "duration":
		want = "a duration with its unit, such as 90s, 1h30m or 2d"
	case strings.HasPrefix(kind, "int"), strings.HasPrefix(kind, "uint"):
		want = "a whole number in the range of this setting"
		if number, err := strconv.ParseFloat(given, 64); err == nil { // so 010 is ten, and 1e3 a thousand
			given = strconv.FormatFloat(number, 'f', -1, 64)
		}
	}
	err := f.Value.Set(given)
	if err != nil && want != "" {
		return errors.New("it must be " + want)
	}
	f.Changed = err == nil
	return err
}

// text is a value as it would be written in a flag.
func text(value any) (string, error) {
	switch v := value.(type) {
	case string:
		return v, nil
	case bool:
		return strconv.FormatBool(v), nil
	case float64: // every number of a YAML file
		return strconv.FormatFloat(v, 'f', -1, 64), nil
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			part, err := text(v[i])
			if err != nil {
				return "", err
			}
			parts[i] = part
		}
		return strings.Join(parts, ","), nil
	case nil:
		return "", errors.New("it has no value")
	}
	return "", errors.New("it must be a text, a number, true, false, or a list of these")
}

// resolve fills in what was left out: name and token.
func (n *nodeFlags) resolve() (name, token string, err error) {
	name = n.name
	if name == "" {
		if name, err = os.Hostname(); err != nil {
			return "", "", fmt.Errorf("--name: %w", err)
		}
		name = strings.ToLower(name)
	}
	token, err = n.readToken()
	return name, token, err
}

// readToken returns the token; none is fine for a node that has joined already.
func (n *nodeFlags) readToken() (string, error) {
	if n.tokenFile == "" {
		return n.token, nil
	}
	if n.token != "" {
		return "", errors.New("--token and --token-file exclude each other")
	}
	data, err := os.ReadFile(n.tokenFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("--token-file: %w: copy it from the data folder of a server", err)
	}
	if err != nil {
		return "", fmt.Errorf("--token-file: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}

// notifyReady tells systemd, if it is there.
func notifyReady() {
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		slog.Warn("systemd could not be told that the node is ready", "error", err)
	}
}
