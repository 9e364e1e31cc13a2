package httpproxy

import (
	"crypto/tls"
	"os"
	"sync"
)

// unverifiedBackendSuites returns the cipher suites for a backend whose certificate is not verified. Besides Go's defaults,
// they include the AES suites that nginx offers and that many appliances need. Go picks those only if nothing else fits.
func unverifiedBackendSuites() []uint16 {
	suites := []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA, tls.TLS_RSA_WITH_AES_128_CBC_SHA256,
	}
	for _, suite := range tls.CipherSuites() {
		suites = append(suites, suite.ID)
	}
	return suites
}

// acceptNegativeSerials lets crypto/x509 parse certificates with a negative serial number, which appliances generate and
// OpenSSL accepts. Go has only a setting for the whole process, and the proxy runs in a process of its own. A value that
// the operator has put into GODEBUG comes later, so it wins.
var acceptNegativeSerials = sync.OnceValue(func() error {
	return os.Setenv("GODEBUG", "x509negativeserial=1,"+os.Getenv("GODEBUG"))
})
