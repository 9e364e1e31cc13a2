package backup

import (
	"errors"
	"fmt"
	"io"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
)

// Report is the result of Inspect.
type Report struct {
	Header
	// Opened is true if the body was readable, because it is unencrypted or the ring has its key. Only then is Usage set.
	Opened bool `json:"opened"`
	// Usage is the space that each resource takes up.
	Usage map[string]fsm.Usage `json:"usage,omitempty"`
}

// Inspect reads a whole file and verifies its checksum. If the body is unencrypted or the ring can decrypt it, Inspect also
// checks the objects in it. It holds only one object in memory at a time. If it fails after reading the header, the report
// still has that header, unverified.
func Inspect(r io.Reader, ring encryption.Ring) (Report, error) {
	f, err := Open(r)
	if err != nil {
		return Report{}, err
	}
	report := Report{Header: f.Header}
	if f.Key != "" && ring.Primary() == "" {
		return report, f.Verify()
	}
	body, err := f.Body(ring)
	if err != nil {
		return report, err
	}
	found, err := fsm.ReadContents(body)
	if err == nil {
		_, err = io.Copy(io.Discard, body) // reading to the end verifies the checksum
	}
	if errors.Is(err, fsm.ErrBadSnapshot) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return report, err
	}
	if found.Revision != f.Revision || found.Index != f.Index || found.Objects != f.Objects || found.Digest != f.Digest {
		return report, fmt.Errorf("%w: its header does not match its contents", ErrDamaged)
	}
	report.Opened = true
	report.Usage = found.Usage
	return report, nil
}
