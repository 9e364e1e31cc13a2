package acmestate

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
)

const (
	// SettingsName is the operator's Secret in kube-system. The names of accounts and records begin with it.
	SettingsName = "holt-acme"
	// LetsEncrypt is the default directory.
	LetsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
)

// Settings say which CA issues the certificates. They exist only if the operator has accepted that CA's terms.
type Settings struct {
	Email, Directory string
	// CA verifies the directory's HTTPS server, as PEM. Without it the machine's roots do.
	CA string
	// KeyID and MACKey bind the account to an external one. MACKey is in unpadded base64url.
	KeyID, MACKey string
	// Challenge, unless empty, is the only type of challenge for the hosts that DNS-01 does not validate.
	Challenge string
	// DNSHash identifies the settings of DNS-01. It is empty without them.
	DNSHash string
}

// LoadSettings returns the settings. ACME is off if they are missing or invalid, or if those of DNS-01 are invalid. Only
// invalid settings are an error.
func LoadSettings(v fsm.View) (s Settings, on bool, err error) {
	o, found := v.Get(SystemKey(SettingsName))
	if !found {
		return s, false, nil
	}
	s, err = ParseSettings(o.Value.(*corev1.Secret).Data)
	if err != nil {
		return Settings{}, false, err
	}
	if o, found := v.Get(SystemKey(DNSName)); found {
		data := o.Value.(*corev1.Secret).Data
		if _, err := ParseDNS(data); err != nil { // turn ACME off rather than lose the limits on namespaces
			return Settings{}, false, fmt.Errorf("the Secret %s: %w", DNSName, err)
		}
		s.DNSHash = Hash(string(data[dnsKey]))
	}
	return s, true, nil
}

// ParseSettings reads the data of the operator's Secret. An error never shows a value.
func ParseSettings(data map[string][]byte) (Settings, error) {
	s := Settings{Directory: LetsEncrypt}
	terms := ""
	fields := map[string]*string{"email": &s.Email, "accept-terms": &terms, "directory": &s.Directory, "ca.crt": &s.CA,
		"eab-key-id": &s.KeyID, "eab-hmac-key": &s.MACKey, "challenge": &s.Challenge}
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if fields[key] == nil {
			return Settings{}, fmt.Errorf("unknown key %q; use %s", key, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		*fields[key] = strings.TrimSpace(strings.TrimPrefix(string(data[key]), "\ufeff"))
	}
	s.MACKey = strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(s.MACKey) // CAs hand out both forms of base64
	if terms != "true" {
		return Settings{}, errors.New(`accept-terms must be "true": read the CA's terms of service first, or delete the Secret to turn ACME off`)
	}
	if err := s.validate(); err != nil {
		return Settings{}, err
	}
	return s, nil
}

// validate returns the first invalid setting. It replaces the parsers' errors, because they may quote a value.
func (s Settings) validate() error {
	if a, err := mail.ParseAddress(s.Email); err != nil || a.Address != s.Email {
		return errors.New("email must be one address, such as ops@example.com")
	}
	if u, err := url.Parse(s.Directory); err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		return errors.New("directory must be an https URL without a user name; omit it to use Let's Encrypt")
	}
	if s.CA != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CA)) {
		return errors.New("ca.crt must contain a PEM certificate")
	}
	if (s.KeyID == "") != (s.MACKey == "") {
		return errors.New("eab-key-id and eab-hmac-key must be set together")
	}
	if _, err := base64.RawURLEncoding.DecodeString(s.MACKey); err != nil {
		return errors.New("eab-hmac-key must be base64, as the CA shows it")
	}
	if !slices.Contains([]string{"", acmechallenge.HTTP, acmechallenge.ALPN}, s.Challenge) {
		return errors.New("challenge must be http-01 or tls-alpn-01; omit it to allow both, or use the Secret " + DNSName + " for dns-01")
	}
	return nil
}
