package metrics

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holt-project/holt/internal/pki"
)

func newClientCertificates() prometheus.Histogram {
	const (
		hour = 3600
		day  = 24 * 3600
	)
	return prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "apiserver_client_certificate_expiration_seconds", Help: "Remaining lifetime of the client certificates that requests present, in seconds.",
		Buckets: []float64{0, hour / 2, hour, 2 * hour, 6 * hour, 12 * hour, day, 2 * day, 4 * day, 7 * day, 30 * day, 90 * day, 180 * day, 360 * day},
	})
}

// WithClientCertificates counts the lifetime of verified client certificates, and passes each request on.
func (s *Set) WithClientCertificates(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			s.clientCertificates.Observe(float64(r.TLS.VerifiedChains[0][0].NotAfter.Unix() - time.Now().Unix()))
		}
		next.ServeHTTP(w, r)
	})
}

var certificateExpiry = desc("holt_certificate_expiry_timestamp_seconds", "Expiration time of this server's certificate or of the cluster's CA.", "certificate")

// Certificates shows when the server's certificate and its CA expire. The CA's series is left out if its certificate
// cannot be parsed.
func Certificates(identity *pki.Holder) prometheus.Collector {
	return prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		show := func(name string, expiry time.Time) {
			to <- prometheus.MustNewConstMetric(certificateExpiry, prometheus.GaugeValue, float64(expiry.Unix()), name)
		}
		show("server", identity.Certificate().NotAfter)
		// During a rotation a second CA follows the CA that signs.
		if block, _ := pem.Decode(identity.Identity().Trust().AuthorityPEM); block != nil {
			if ca, err := x509.ParseCertificate(block.Bytes); err == nil {
				show("ca", ca.NotAfter)
			}
		}
	})
}
