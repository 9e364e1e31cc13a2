package problem

// Parts of messages whose wording Kubernetes defines. Admission and the scheduler build their messages from these
// constants, and holt why looks for them.
const (
	TextWebhookFailed = "failed calling webhook"
	TextWebhookDenied = "denied the request"
	TextPolicyDenied  = "denied request"
	TextQuotaExceeded = "exceeded quota"
	TextQuotaFailed   = "failed quota"
	TextPodSecurity   = "violates PodSecurity"
	TextTerminating   = "because it is being terminated"
	TextInsufficient  = "Insufficient "
	TextTooManyPods   = "Too many pods"
)

// TextPostStartFailed is part of the message of a container that was stopped because of its postStart hook.
const TextPostStartFailed = "failed its postStart hook"

// These are the reasons of the Events that a pod gets when its calls keep failing.
const (
	// The API denies its requests, rejects its token, or does not know the resource that it lists.
	EventForbidden       = "RequestsForbidden"
	EventUnauthorized    = "TokenRejected"
	EventUnknownResource = "ResourceUnknown"
	// It looks up a name that does not resolve, or connects to a port or an address that no Service has.
	EventLookupFailed = "DNSLookupFailed"
	EventMisdirected  = "ConnectionRefused"
	// A Service that it connects to has no endpoint that admits it.
	EventServiceUnavailable = "ServiceUnavailable"
	// Its NetworkPolicies drop its connections within the cluster, its connections to the outside, or those of another pod to it.
	EventEgressBlocked  = "EgressBlocked"
	EventOutsideBlocked = "OutsideEgressBlocked"
	EventIngressBlocked = "IngressBlocked"
)
