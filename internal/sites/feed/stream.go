package feed

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
)

const (
	// Path is where a server streams the objects to a node.
	Path = "/holt/v1/sites"
	// DigestParameter names the last Commit that the agent has. The server then does not repeat the same objects.
	DigestParameter = "digest"
	// AgentPath is where an agent answers once it serves the revision in the parameter "revision", or a later one.
	AgentPath = "/sites"

	maxLine = 16 << 20
)

// Line is a changed object, a removed object, or the end of a batch.
type Line struct {
	Resource  string `json:"resource,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	// Object is empty if the object has left the feed.
	Object json.RawMessage `json:"object,omitempty"`
	Commit *Commit         `json:"commit,omitempty"`
}

// Commit ends a batch.
type Commit struct {
	Revision uint64 `json:"revision"`
	// Digest identifies all objects after the batch.
	Digest string `json:"digest"`
	// Replace is set if the batch holds all objects instead of changes.
	Replace bool `json:"replace,omitempty"`
}

// Batch is the changes up to a Commit.
type Batch struct {
	Commit
	Changes []Line
}

// Read passes each complete batch to apply. It returns nil at the end of the stream.
func Read(r io.Reader, apply func(Batch)) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	var changes []Line
	for lines.Scan() {
		var l Line
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("a line of the feed: %w", err)
		}
		if l.Commit == nil {
			changes = append(changes, l)
			continue
		}
		apply(Batch{*l.Commit, changes})
		changes = nil
	}
	return lines.Err()
}
