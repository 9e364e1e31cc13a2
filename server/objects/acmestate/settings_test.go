package acmestate

import (
	"strings"
	"testing"
)

func TestSettingsFromFiles(t *testing.T) {
	got, err := ParseSettings(map[string][]byte{"email": []byte("\ufeffops@example.test\r\n"), "accept-terms": []byte("true\n"),
		"eab-key-id": []byte("id"), "eab-hmac-key": []byte("a+/bcw==\r\n")})
	if want := (Settings{Email: "ops@example.test", Directory: LetsEncrypt, KeyID: "id", MACKey: "a-_bcw"}); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestWrongSettingsNameTheKey(t *testing.T) {
	for _, wrong := range []string{"email=", "email=Ops <ops@example.test>", "email=a@example.test,b@example.test", "accept-terms=",
		"accept-terms=false", "directory=", "directory=http://ca.test", "directory=https://u:hidden@ca.test", "ca.crt=hidden",
		"eab-key-id=", "eab-hmac-key=hidden!", "challenge=dns-01", "server=https://ca.test"} {
		data := map[string][]byte{"email": []byte("ops@example.test"), "accept-terms": []byte("true"),
			"eab-key-id": []byte("id"), "eab-hmac-key": []byte("abcd")}
		key, value, _ := strings.Cut(wrong, "=")
		data[key] = []byte(value)
		s, err := ParseSettings(data)
		if err == nil || s != (Settings{}) || !strings.Contains(err.Error(), key) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: got %+v, %v", wrong, s, err)
		}
	}
}
