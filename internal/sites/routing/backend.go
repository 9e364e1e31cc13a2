package routing

// EndpointsKey identifies the endpoints of one port of a Service.
type EndpointsKey struct {
	Namespace, Service string
	Port               string // the Service port's decimal number, or its name
}

// Backend is a destination of requests. Without endpoints the response is 503.
type Backend struct {
	Endpoints EndpointsKey
	Weight    int32 // in Rule.Backends, a backend of weight zero gets no requests
	Invalid   bool  // its part of the requests gets 500
	Canary    bool  // while it has no endpoints, the rule's first backend gets its requests
	HTTP2     bool  // for gRPC and h2c; with TLS it is h2
	GRPC      bool  // it serves only gRPC calls
	// RoundRobin lets an endpoint keep its turn even if another one is less busy.
	RoundRobin bool
	TLS        *BackendTLS
	Filters    Filters // applied after the rule's filters
}

// BackendTLS encrypts the connections to a backend.
type BackendTLS struct {
	ServerName string // sent by SNI, and verified unless DNSNames or URIs are given
	CAs        string // PEM; "" is the node's trusted roots
	// The backend's certificate must have one of DNSNames and URIs, if any is given.
	DNSNames, URIs    []string
	SkipVerify        bool   // the default of ingress-nginx
	ClientCertificate string // the key of the certificate, "namespace/name"
}
