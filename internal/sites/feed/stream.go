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
	// DigestParameter carries the digest of the agent's last Commit, so that the server can skip objects that the agent
	// already has.
	DigestParameter = "digest"
	// AgentPath is the agent's endpoint that blocks until the agent serves at least the revision in the parameter
	// "revision".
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

// Read passes each complete batch to apply. It returns nil at the end of the stream. An incomplete last batch is dropped,
// with or without an error.
func Read(r io.Reader, apply func(Batch)) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	var changes []Line
	for lines.Scan() {
		var l Line
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("decode a line of the feed: %w", err)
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
