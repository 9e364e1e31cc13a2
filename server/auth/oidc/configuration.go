package oidc

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/apis/apiserver/validation"
)

// configuration is a compiled AuthenticationConfiguration. It is immutable.
type configuration struct {
	source  *apiserver.AuthenticationConfiguration
	issuers map[string]*issuer // by URL
}

type issuer struct {
	audiences []string
	keys      *keySet
	mapping   mapping
}

// apply makes a valid configuration the current one. An issuer keeps its keys if they still come from the same place.
func (a *Authenticator) apply(source *apiserver.AuthenticationConfiguration) error {
	if errs := validation.ValidateAuthenticationConfiguration(lazyCompiler{}, source, []string{a.ownIssuer}); len(errs) > 0 {
		return errs.ToAggregate()
	}
	next := &configuration{source: source, issuers: map[string]*issuer{}}
	for i, jwt := range source.JWT {
		if jwt.Issuer.EgressSelectorType != "" {
			return fmt.Errorf("jwt[%d].issuer.egressSelectorType: remove this field, because servers connect directly or through HTTPS_PROXY", i)
		}
		expressions, errs := validation.CompileAndValidateJWTAuthenticator(lazyCompiler{}, jwt, nil)
		if len(errs) > 0 {
			return errs.ToAggregate()
		}
		keys := newKeySet(keySource{jwt.Issuer.URL, jwt.Issuer.DiscoveryURL, jwt.Issuer.CertificateAuthority})
		if old := a.current.Load().issuers[jwt.Issuer.URL]; old != nil && old.keys.source == keys.source {
			keys = old.keys
		}
		next.issuers[jwt.Issuer.URL] = &issuer{jwt.Issuer.Audiences, keys, mapping{jwt.ClaimMappings, jwt.ClaimValidationRules, expressions}}
	}
	a.current.Store(next)
	return nil
}

// Run fetches the issuers' keys and follows the files until ctx ends.
func (a *Authenticator) Run(ctx context.Context) {
	for ctx.Err() == nil {
		fetching, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		for _, i := range a.current.Load().issuers {
			wg.Go(func() { i.keys.run(fetching, a.timing, a.log) })
		}
		a.awaitChange(ctx)
		cancel()
		wg.Wait()
	}
}

// awaitChange returns when it has applied another configuration, or when ctx ends. Two consecutive reads must agree,
// because a half-written file may be valid and lack its rules. An unreadable or invalid configuration is logged once, and
// the previous one stays in use.
func (a *Authenticator) awaitChange(ctx context.Context) {
	var tick <-chan time.Time
	if a.options.ConfigFile != "" || a.options.CAFile != "" {
		tick = time.Tick(a.timing.reload)
	}
	var previous *apiserver.AuthenticationConfiguration
	var lastError string
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		config, err := a.options.read()
		stable := err == nil && reflect.DeepEqual(config, previous)
		if stable && !reflect.DeepEqual(config, a.current.Load().source) {
			err = a.apply(config)
			if err == nil {
				a.log.Info("reloaded the authentication configuration", "issuers", len(config.JWT))
				return
			}
		}
		if err != nil && err.Error() != lastError {
			a.log.Error("the authentication configuration is invalid; keeping the previous one", "source", a.options.source(), "error", err)
		}
		previous = config
		lastError = fmt.Sprint(err)
	}
}
