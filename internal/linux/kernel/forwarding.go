package kernel

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// ForwardingFile is the file in an agent's run directory that SaveForwarding writes.
const ForwardingFile = "forwarding.json"

// forwardingSysctls returns the settings that an agent may change, in the order in which they must be restored.
// It leaves out the settings of interfaces that it cannot list.
func forwardingSysctls() []string {
	files := []string{"/proc/sys/net/ipv4/ip_forward", "/proc/sys/net/ipv6/conf/all/forwarding"}
	for _, pattern := range []string{"/proc/sys/net/ipv[46]/conf/*/forwarding", "/proc/sys/net/ipv6/conf/*/accept_ra"} {
		perLink, _ := filepath.Glob(pattern) // the patterns are well-formed
		files = append(files, perLink...)
	}
	return files
}

// SaveForwarding records the forwarding settings of the calling thread's network namespace, unless runDir has a record.
func SaveForwarding(runDir string) error {
	record := filepath.Join(runDir, ForwardingFile)
	_, err := os.Stat(record)
	if err == nil {
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) { // a record may exist, and the original settings in it must not be overwritten
		return err
	}
	values := map[string]string{}
	for _, file := range forwardingSysctls() {
		// A setting that cannot be listed or read, as on a kernel without IPv6, is not recorded and so is never restored.
		if value, err := os.ReadFile(file); err == nil {
			values[file] = string(value)
		}
	}
	data, err := json.Marshal(values)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(runDir, 0o700); err != nil {
		return err
	}
	return datadir.Put(record, data)
}

// RestoreForwarding restores the settings that SaveForwarding recorded. It does nothing if the record is missing or
// incomplete.
func RestoreForwarding(runDir string) error {
	// A record that cannot be read counts as missing.
	data, err := os.ReadFile(filepath.Join(runDir, ForwardingFile))
	if err != nil {
		return nil
	}
	var values map[string]string
	if err := json.Unmarshal(data, &values); err != nil {
		return nil
	}
	for _, file := range forwardingSysctls() {
		// Skip a setting that cannot be listed or read, or that disappears, which happens when its interface is removed.
		current, err := os.ReadFile(file)
		if err != nil || values[file] == "" || values[file] == string(current) {
			continue
		}
		if err := os.WriteFile(file, []byte(values[file]), 0o644); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
