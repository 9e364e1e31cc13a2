package routing

import "iter"

// Rules yields the rules of all listeners, each with the name of its host. It may yield a rule several times. It yields the
// rules of a Guard once, with the first host that uses it.
func Rules(listeners []Listener) iter.Seq2[string, *Rule] {
	return func(yield func(string, *Rule) bool) {
		seen := map[*Guard]bool{}
		for _, l := range listeners {
			for _, h := range l.Hosts {
				for _, rule := range h.Rules {
					if !yield(h.Name, rule) || !yieldGuards(h.Name, rule, seen, yield) {
						return
					}
				}
			}
		}
	}
}

func yieldGuards(host string, guarded *Rule, seen map[*Guard]bool, yield func(string, *Rule) bool) bool {
	for _, guard := range guarded.Guards {
		if seen[guard] {
			continue
		}
		seen[guard] = true
		for _, rule := range guard.Rules {
			if !yield(host, rule) {
				return false
			}
		}
	}
	return true
}

// EachBackend visits the valid backends of the rule, also those of its mirrors, authentication and error pages.
func (r *Rule) EachBackend(visit func(*Backend)) {
	for i := range r.Backends {
		r.Backends[i].each(visit)
	}
	r.Filters.eachMirror(visit)
	if r.ExternalAuth != nil && r.ExternalAuth.Backend != nil {
		r.ExternalAuth.Backend.each(visit)
	}
	if r.ErrorPages != nil {
		r.ErrorPages.Backend.each(visit)
	}
}

func (b *Backend) each(visit func(*Backend)) {
	if !b.Invalid {
		visit(b)
		b.Filters.eachMirror(visit)
	}
}

func (f *Filters) eachMirror(visit func(*Backend)) {
	for i := range f.Mirrors {
		f.Mirrors[i].Backend.each(visit)
	}
}
