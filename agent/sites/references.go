package sites

import "github.com/holt-project/holt/internal/sites/routing"

// references are the keys in a table.
type references struct {
	certificates, users map[string]bool
	endpoints           map[routing.EndpointsKey]bool
}

func referencesOf(t *routing.Table) references {
	hosts := 0
	for _, l := range t.Listeners {
		hosts = max(hosts, len(l.Hosts))
	}
	r := references{make(map[string]bool, hosts), map[string]bool{}, map[routing.EndpointsKey]bool{}}
	for _, l := range t.Listeners {
		r.addCertificates(l.Certificates...)
		for _, h := range l.Hosts {
			r.addCertificates(h.Certificates...)
			r.addCertificates(h.SpareCertificates...)
		}
	}
	for _, rule := range routing.Rules(t.Listeners) {
		r.addRule(rule)
	}
	return r
}

func (r references) addCertificates(keys ...string) {
	for _, key := range keys {
		r.certificates[key] = true
	}
}

func (r references) addRule(rule *routing.Rule) {
	if rule.BasicAuth != nil {
		r.users[rule.BasicAuth.Users] = true
	}
	rule.EachBackend(func(b *routing.Backend) {
		r.endpoints[b.Endpoints] = true
		if b.TLS != nil {
			r.addCertificates(b.TLS.ClientCertificate)
		}
	})
}
