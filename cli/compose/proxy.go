package compose

// NamesProxy is always false, because no proxy needs a restart.
func NamesProxy([]string) bool { return false }

// FixedBackendsAnnotation is on the pods of the proxies that v0.4.0 has deployed.
const FixedBackendsAnnotation = "holt.dev/fixed-backends"
