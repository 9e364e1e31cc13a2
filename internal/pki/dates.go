package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// ValidAt reports whether the time is within the certificate's dates.
func ValidAt(cert *x509.Certificate, now time.Time) bool {
	return !now.Before(cert.NotBefore) && !now.After(cert.NotAfter)
}

// CheckClock fails if the time is outside the dates of the CA that signs. Nothing may be renewed then, because the new
// certificate would replace one that works again as soon as the clock is corrected.
func (t Trust) CheckClock(now time.Time) error {
	trusted := t.trusted()
	if len(trusted) == 0 {
		return errors.New("there is no CA certificate")
	}
	ca := trusted[0]
	switch {
	case now.Before(ca.NotBefore):
		return fmt.Errorf("this machine's clock is wrong: it shows %s, but the cluster's CA is only valid from %s; "+
			"set the clock, for example with: timedatectl set-ntp true", timestamp(now), timestamp(ca.NotBefore))
	case now.After(ca.NotAfter):
		return fmt.Errorf("this machine's clock shows %s, but the cluster's CA is only valid until %s; "+
			"if the clock is wrong, set it, for example with: timedatectl set-ntp true", timestamp(now), timestamp(ca.NotAfter))
	}
	return nil
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
