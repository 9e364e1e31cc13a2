package upgrade

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"aead.dev/minisign"
)

// SignatureSuffix turns the path of a binary into the path of its signature.
const SignatureSuffix = ".minisig"

const signAdvice = "sign it with minisign -S -m FILE, and keep FILE" + SignatureSuffix + " next to it"

// ErrRefused marks an error for a binary that will be rejected however often the request is repeated.
var ErrRefused = errors.New("the binary is refused")

// ReadSignature reads a file that minisign -S has written. Its untrusted comment is optional.
func ReadSignature(path string) (string, error) {
	lines, err := readLines(path)
	if err != nil {
		return "", err
	}
	lines = slices.DeleteFunc(lines, isComment)
	if len(lines) != 3 {
		return "", fmt.Errorf("%s must contain a signature, a trusted comment and a second signature; copy the whole file again", path)
	}
	// Spaces at the end of the trusted comment are signed.
	text := fmt.Sprintf("%s \n%s\n%s\n%s\n", untrustedComment,
		strings.TrimSpace(lines[0]), strings.TrimLeft(lines[1], " \t"), strings.TrimSpace(lines[2]))
	if err := new(minisign.Signature).UnmarshalText([]byte(text)); err != nil {
		return "", fmt.Errorf("%s: %w; copy the file again", path, err)
	}
	return text, nil
}

// Required maps the name of each machine that has keys to those keys. A binary needs a signature that all of these machines
// accept, so adding a machine's keys can only restrict which binaries are allowed.
type Required map[string]Keys

// Add adds a machine's keys, if it has any.
func (r Required) Add(machine string, keys Keys) {
	if len(keys) > 0 {
		r[machine] = keys
	}
}

// Verifying returns a reader for the first size bytes of binary. If they do not match the signature, the reader fails with
// ErrRefused instead of returning the last bytes, so the receiver never gets a complete copy of a rejected binary. A
// missing signature, or one made with another key, is rejected immediately. If no machine has keys, Verifying returns
// binary itself.
func (r Required) Verifying(binary io.Reader, size int64, signature string) (io.Reader, error) {
	if len(r) == 0 {
		return binary, nil
	}
	var s minisign.Signature
	malformed := s.UnmarshalText([]byte(signature))
	v := &verifier{left: size, signature: []byte(signature), content: minisign.NewReader(io.LimitReader(binary, size))}
	for _, machine := range slices.Sorted(maps.Keys(r)) {
		keys := r[machine].parsed()
		at := slices.IndexFunc(keys, func(k minisign.PublicKey) bool { return k.ID() == s.KeyID })
		var cause string
		switch {
		case signature == "":
			cause = "it has no signature: " + signAdvice
		case malformed != nil:
			cause = "its signature is malformed: " + signAdvice
		case at < 0:
			cause = fmt.Sprintf("it is signed by the key %s: sign it again, or add that key to %s on that machine as root", keyID(s.KeyID), KeyFile)
		case s.Algorithm != minisign.HashEdDSA:
			cause = "its signature has the legacy format: sign it with minisign -S -H -m FILE"
		default:
			v.keys = append(v.keys, keys[at])
			continue
		}
		return nil, fmt.Errorf("%w: %s requires the key %s, but %s", ErrRefused, machine, r[machine], cause)
	}
	return v, nil
}

// VerifyFile is Verifying for a whole file.
func (r Required) VerifyFile(path, signature string) error {
	if len(r) == 0 {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	content, err := r.Verifying(f, info.Size(), signature)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, content)
	return err
}

type verifier struct {
	content   *minisign.Reader
	left      int64
	signature []byte
	keys      []minisign.PublicKey // one for each machine, because different keys can have the same ID
}

// Read passes the content through and verifies the signature at its end. Once all expected bytes have arrived, the signature
// alone decides the result, so an error from that last read is dropped.
func (v *verifier) Read(b []byte) (int, error) {
	n, err := v.content.Read(b)
	v.left -= int64(n)
	if v.left > 0 {
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("the binary is missing %d bytes; send it again", v.left)
		}
		return n, err
	}
	for _, key := range v.keys {
		if !v.content.Verify(key, v.signature) {
			return 0, fmt.Errorf("%w: it does not match its signature (key %s): download the binary and the signature again, or sign the binary again",
				ErrRefused, keyID(key.ID()))
		}
	}
	return n, io.EOF
}
