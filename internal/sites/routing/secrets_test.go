package routing

import (
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
)

func TestKeysThatTakeLongToParseAreRefused(t *testing.T) {
	number := func(bits uint) *big.Int { return new(big.Int).Lsh(big.NewInt(1), bits-1) }
	one := big.NewInt(1)
	for _, c := range []struct {
		want    string
		numbers []*big.Int
	}{
		{"too large", []*big.Int{number(16385), one, one, one, one, one, one, one}},
		{"too large", []*big.Int{one, one, one, number(16385), one, one, one, one}},
		{"too large", []*big.Int{one, one, number(200_000), one, one}},
		{"CRT", []*big.Int{number(8192), one, one, one, one}},
		{"tls: ", []*big.Int{number(16384), one, one, one, one, one, one, one}}, // crypto/tls gets the key
	} {
		pkcs1, _ := asn1.Marshal(append([]*big.Int{new(big.Int)}, c.numbers...))
		pkcs8, _ := asn1.Marshal([]any{0, []any{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}}, pkcs1})
		for _, der := range [][]byte{pkcs1, pkcs8} {
			if _, err := KeyPair(nil, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		}
	}
}
