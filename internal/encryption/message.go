package encryption

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
)

const (
	formatMessage = 1
	formatStream  = 2

	// HeaderSize is how many bytes KeyID needs: format and key ID.
	HeaderSize = 1 + idSize
	tagSize    = 16

	// Overhead is the number of bytes that Seal adds to a message.
	Overhead = HeaderSize + extendedNonce + tagSize
)

// Seal encrypts a message. Open needs the same context to decrypt it.
func (r Ring) Seal(plain, context []byte) ([]byte, error) {
	m, err := r.primary()
	if err != nil {
		return nil, err
	}
	out := m.appendHeader(make([]byte, 0, Overhead+len(plain)), formatMessage)
	out = out[:HeaderSize+extendedNonce]
	nonce := out[HeaderSize:]
	if _, err := rand.Read(nonce); err != nil {
		return nil, err
	}
	aead, nonce, err := m.messages.gcm(nonce)
	if err != nil {
		return nil, err
	}
	return aead.Seal(out, nonce, plain, additionalData(out[:HeaderSize], context)), nil
}

// Open returns the message that was sealed for this context. It fails with ErrUnknownKey or ErrTampered.
func (r Ring) Open(sealed, context []byte) ([]byte, error) {
	if len(sealed) < Overhead || sealed[0] != formatMessage {
		return nil, fmt.Errorf("%w: invalid message header", ErrTampered)
	}
	m, err := r.find(sealed[1:HeaderSize])
	if err != nil {
		return nil, err
	}
	aead, nonce, err := m.messages.gcm(sealed[HeaderSize:])
	if err != nil {
		return nil, err
	}
	text := sealed[HeaderSize+extendedNonce:]
	plain, err := aead.Open(make([]byte, 0, len(text)-tagSize), nonce, text, additionalData(sealed[:HeaderSize], context))
	if err != nil {
		return nil, fmt.Errorf("%w: the message failed authentication", ErrTampered)
	}
	return plain, nil
}

// KeyID returns the ID of the key that sealed a message or a stream, given at least its first HeaderSize bytes. The ID is
// not authenticated until the data is opened. KeyID fails with ErrTampered if the header is invalid.
func KeyID(sealed []byte) (string, error) {
	if len(sealed) < HeaderSize || sealed[0] != formatMessage && sealed[0] != formatStream {
		return "", fmt.Errorf("%w: invalid header", ErrTampered)
	}
	return hex.EncodeToString(sealed[1:HeaderSize]), nil
}

func (m *member) appendHeader(to []byte, format byte) []byte {
	return append(append(to, format), m.header[:]...)
}

// additionalData returns what is authenticated along with the ciphertext. The header has a fixed size, so the boundary
// between header and context is unambiguous.
func additionalData(header, context []byte) []byte {
	data := make([]byte, 0, len(header)+len(context))
	data = append(data, header...)
	return append(data, context...)
}
