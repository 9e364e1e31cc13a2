package upgrade

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"
)

const (
	// Path is the route of a server's or an agent's own process. Servers forward Path/servers/NAME and Path/nodes/NAME.
	//
	//	GET                                 returns the Status, as all methods do
	//	PUT    ?sha256=&signature=&size=    stages the body
	//	POST   ?sha256=&signature=&timeout= begins the trial of the staged binary
	//	DELETE                              removes the staged binary
	//
	// The signature is optional.
	Path = "/holt/v1/upgrade"
	// ProofHeader carries Proof to an agent.
	ProofHeader = "X-Holt-Upgrade"
	// RequiredHeader carries the keys of all servers, as the JSON of Required, in a PUT or POST that a server has admitted.
	RequiredHeader = "X-Holt-Upgrade-Keys"
	// InstallVariable is the environment variable that sets which file an upgrade replaces. The default is the running
	// binary.
	InstallVariable = "HOLT_UPGRADE_INSTALL"

	// MaxSize is the maximum size of a binary, in bytes.
	MaxSize = 512 << 20
	// MinTimeout and MaxTimeout bound the time that a new binary gets to become ready.
	MinTimeout = time.Second
	MaxTimeout = 10 * time.Minute
	// StopTimeout bounds the time that the old binary takes to stop its work.
	StopTimeout = 90 * time.Second
)

// Status describes one process.
type Status struct {
	Version string `json:"version"`
	Arch    string `json:"arch"`
	// Running and Staged are SHA-256 sums of binaries.
	Running string `json:"running"`
	Staged  string `json:"staged,omitempty"`
	Ready   bool   `json:"ready"`
	Trial   bool   `json:"trial,omitempty"`
	// Failure says why the last trial failed.
	Failure  string `json:"failure,omitempty"`
	OptedOut bool   `json:"optedOut,omitempty"`
	// Child marks the agent of holt server --agent, which is upgraded with its server.
	Child bool `json:"child,omitempty"`
	// Keys are the machine's own keys.
	Keys Keys `json:"keys,omitempty"`
}

// Description is the output of holt upgrade describe.
type Description struct {
	Version string `json:"version"`
	// Capabilities are the formats and kinds of a server.
	Capabilities json.RawMessage `json:"capabilities"`
}

// Proof returns the value that proves to an agent that a server has authorized the request as an upgrade. The server's
// certificate is not enough, because requests from users of nodes/proxy arrive with the same certificate.
func Proof(gossipKey []byte) string {
	mac := hmac.New(sha256.New, gossipKey)
	mac.Write([]byte(Path))
	return hex.EncodeToString(mac.Sum(nil))
}

// Size returns the size that a PUT announces.
func Size(query url.Values) (int64, error) {
	size, err := strconv.ParseInt(query.Get("size"), 10, 64)
	if err != nil || size <= 0 || size > MaxSize {
		return 0, fmt.Errorf("size must be between 1 and %d", MaxSize)
	}
	return size, nil
}

// Sum returns the SHA-256 sum of everything in r.
func Sum(r io.Reader) (string, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, r)
	return hex.EncodeToString(hash.Sum(nil)), err
}
