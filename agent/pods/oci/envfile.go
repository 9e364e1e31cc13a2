package oci

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// maxEnvFile bounds the file that a variable is read from: a container may have written it.
const maxEnvFile = 1 << 20

// fileKey reads the value of a key from an env file in one of the pod's volumes. An empty value counts as missing.
func fileKey(ref *corev1.FileKeySelector, volumes map[string]string) (value string, ok bool, err error) {
	place, known := volumes[ref.VolumeName]
	if !known {
		return "", false, fmt.Errorf("cannot find the volume %q", ref.VolumeName)
	}
	optional := ref.Optional != nil && *ref.Optional
	content, err := volume.ReadFile(place, ref.Path, maxEnvFile)
	if errors.Is(err, fs.ErrNotExist) && optional {
		return "", false, nil
	}
	if err == nil {
		value, err = lookIn(content, ref.Key)
	}
	if err != nil {
		return "", false, fmt.Errorf("file %q of volume %q: %w", ref.Path, ref.VolumeName, err)
	}
	if value == "" && !optional {
		return "", false, problem.Errorf(problem.EnvKeyMissing, "file %q in volume %q does not set %s", ref.Path, ref.VolumeName, ref.Key)
	}
	return value, value != "", nil
}

// lookIn returns the first value of a key in an env file, and ignores the rest of the file. Kubernetes' format is a subset
// of shell syntax: comments, and KEY='any text', where the text may span several lines.
func lookIn(content []byte, key string) (string, error) {
	lines := bufio.NewScanner(bytes.NewReader(content))
	for number := 1; lines.Scan(); number++ {
		line := strings.TrimLeft(lines.Text(), " \t")
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, assigned := strings.Cut(line, "=")
		if !assigned || name == "" || strings.TrimRight(name, " \t") != name {
			return "", fmt.Errorf("line %d does not begin with KEY=", number)
		}
		text := ""
		more := 0
		if strings.TrimLeft(value, " \t") == value { // after a space the value is empty, as in a shell
			var err error
			if text, more, err = quoted(value, lines); err != nil {
				return "", fmt.Errorf("line %d: %w", number, err)
			}
		}
		if name == key {
			return text, nil
		}
		number += more
	}
	return "", lines.Err()
}

// quoted reads a value in single quotes, which may span several lines. more is the number of extra lines that it read.
func quoted(value string, lines *bufio.Scanner) (text string, more int, err error) {
	rest, begun := strings.CutPrefix(value, "'")
	if !begun {
		return "", 0, errors.New("the value is not in single quotes")
	}
	var out strings.Builder
	for {
		part, after, closed := strings.Cut(rest, "'")
		out.WriteString(part)
		after = strings.TrimLeft(after, " \t")
		if closed && after != "" && after[0] != '#' {
			return "", more, errors.New("unexpected text after the closing quote")
		}
		if closed {
			return out.String(), more, nil
		}
		out.WriteByte('\n')
		if !lines.Scan() {
			return "", more, errors.Join(errors.New("the value has no closing quote"), lines.Err())
		}
		rest = lines.Text()
		more++
	}
}
