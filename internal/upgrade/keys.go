package upgrade

import (
	"fmt"
	"io"
	"os"
	"strings"

	"aead.dev/minisign"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	// KeyFile holds the public keys that a binary must be signed with. It is not a setting, so that a new key needs no
	// restart.
	KeyFile = "/etc/holt/upgrade.pub"
	// KeyFileVariable is the environment variable that overrides KeyFile.
	KeyFileVariable = "HOLT_UPGRADE_KEYS"

	// maxTextSize limits a key file or a signature file, in bytes. minisign allows comments of 9 KiB.
	maxTextSize      = 16 << 10
	untrustedComment = "untrusted comment:"
)

// Keys is a list of minisign public keys, each in base64.
type Keys []string

// ReadKeys reads a file with one or more public keys. Comments and empty lines are optional.
func ReadKeys(path string) (keys Keys, err error) {
	lines, err := readLines(path)
	if err != nil {
		return nil, err
	}
	for i, line := range lines {
		var key minisign.PublicKey
		var secret minisign.PrivateKey
		text := []byte(strings.TrimSpace(line))
		switch {
		case isComment(line):
		case key.UnmarshalText(text) == nil:
			keys = append(keys, key.String())
		case minisign.IsEncrypted(text) || secret.UnmarshalText(text) == nil:
			return nil, fmt.Errorf("%s holds a secret key; keep that key off the cluster, and use the public key (minisign.pub) instead", path)
		default:
			return nil, fmt.Errorf("%s: line %d is not a public key in minisign's format; copy minisign.pub again", path, i+1)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s holds no public key; copy minisign.pub again", path)
	}
	return keys, nil
}

// String lists the IDs of the keys.
func (k Keys) String() string {
	var ids []string
	for _, key := range k.parsed() {
		ids = append(ids, keyID(key.ID()))
	}
	return strings.Join(ids, " or ")
}

// parsed skips invalid keys, so they can never verify a signature.
func (k Keys) parsed() (keys []minisign.PublicKey) {
	for _, text := range k {
		var key minisign.PublicKey
		if key.UnmarshalText([]byte(text)) == nil {
			keys = append(keys, key)
		}
	}
	return keys
}

// keyID prints an ID as the comment in minisign.pub does.
func keyID(id uint64) string { return fmt.Sprintf("%X", id) }

// readLines reads a text file that an editor or a shell may have converted. It accepts a byte order mark, UTF-16 and CRLF.
func readLines(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(transform.NewReader(f, unicode.BOMOverride(transform.Nop)), maxTextSize+1))
	if err == nil && len(text) > maxTextSize {
		err = fmt.Errorf("%s is larger than %d KiB, so it cannot be a minisign file", path, maxTextSize>>10)
	}
	return strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n"), err
}

// isComment reports whether a line is a comment or empty.
func isComment(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || strings.HasPrefix(line, untrustedComment) || strings.HasPrefix(line, "#")
}
