package pki

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// identityFile holds a whole identity: the key, its certificate, the trusted CAs, and the lineage if there is one. Using a
// single file means that a crash never leaves a key next to the wrong certificate.
const identityFile = "identity.pem"

// lineageBlock is the PEM type of the lineage.
const lineageBlock = "HOLT CA LINEAGE"

// Save writes the identity into dir, and makes dir accessible only to its owner. The write is atomic, so a crash leaves
// either the old identity or the new one.
func (id Identity) Save(dir string) error {
	if _, err := id.config(); err != nil {
		return fmt.Errorf("save certificates: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("save certificates: %w", err)
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return fmt.Errorf("save certificates: %w", err)
	}
	bundle := bytes.Join([][]byte{id.KeyPEM, id.CertPEM, id.AuthorityPEM}, nil)
	if len(id.Lineage) > 0 {
		bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: lineageBlock, Bytes: id.Lineage})...)
	}
	if err := datadir.WriteFile(filepath.Join(dir, identityFile), bundle); err != nil {
		return fmt.Errorf("save certificates: %w", err)
	}
	return datadir.Sync(filepath.Dir(dir))
}

// LoadIdentity reads what Save wrote, and checks that key and certificate belong together. The error is fs.ErrNotExist
// if nothing was saved.
func LoadIdentity(dir string) (Identity, error) {
	path := filepath.Join(dir, identityFile)
	data, err := os.ReadFile(path)
	if err != nil {
		return Identity{}, err
	}
	var parts [3][]byte
	for i := range parts {
		var block *pem.Block
		block, data = pem.Decode(data)
		if block == nil {
			return Identity{}, fmt.Errorf("%s: the file is truncated", path)
		}
		parts[i] = pem.EncodeToMemory(block)
	}
	id := Identity{Pair: Pair{KeyPEM: parts[0], CertPEM: parts[1]}, AuthorityPEM: parts[2]}
	if _, err := ParseCertificate(id.AuthorityPEM); err != nil {
		return Identity{}, fmt.Errorf("%s: parse the CA certificate: %w", path, err)
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == lineageBlock {
			id.Lineage = block.Bytes
		} else {
			id.AuthorityPEM = append(id.AuthorityPEM, pem.EncodeToMemory(block)...)
		}
	}
	if _, err := id.config(); err != nil {
		return Identity{}, fmt.Errorf("%s: %w", path, err)
	}
	return id, nil
}
