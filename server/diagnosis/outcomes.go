package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/observed"
)

// outcomeText explains an outcome that the proxy has recorded.
type outcomeText struct {
	status int
	cause  string
	next   string
	// ofRoute is set if the program has no part in it, so that its log is no evidence.
	ofRoute bool
}

const (
	nginxAnnotation = "nginx.ingress.kubernetes.io/"
	nextProtocol    = "make the route use the program's protocol, with the annotation " + nginxAnnotation +
		"backend-protocol on an Ingress, or the Service's appProtocol for a Gateway"
)

var outcomeTexts = map[nodestats.Outcome]outcomeText{
	nodestats.NoEndpoint: {503, "the Service had no ready endpoint that the proxy may reach",
		"if its pods are ready again, wait for the next requests; otherwise check their readiness probes and NetworkPolicies", true},
	nodestats.ConnectionRefused: {502, "the backend refused the connection",
		"check the Service's targetPort, and that the program listens on all addresses; add a readiness probe if it starts slowly", false},
	nodestats.Unreachable: {0, "the proxy could not connect to the backend",
		"check the Service's endpoints, the NetworkPolicies, and the network between the nodes", true},
	nodestats.Timeout: {504, "the program did not answer within the route's timeout",
		"find out why the program is slow, or raise the route's timeout, which for an Ingress is the annotation " + nginxAnnotation + "proxy-read-timeout", false},
	nodestats.TLSFailed: {502, "the route uses TLS, but the handshake with the program failed",
		nextProtocol + "; if the program does use TLS, check its certificate", false},
	nodestats.HeadersTooLarge: {502, "the program's response headers are too large", "make the program send fewer or smaller headers and cookies", false},
	nodestats.BadResponse: {502, "the program closed the connection or did not answer in the route's protocol",
		"check the program's log and the Service's targetPort; if the program expects HTTPS or gRPC, " + nextProtocol, false},
	nodestats.BrokenBody: {0, "the program's responses broke off before the end of their body",
		"check the program's log for a crash or an error while it sends a response, and that its Content-Length is right", false},
	nodestats.GRPCFailed: {0, "the program ended the gRPC calls with a server error, such as INTERNAL or UNAVAILABLE",
		"check the program's log and the services that it depends on; a gRPC client shows the status and its message", false},
	nodestats.AuthFailed: {500, "the route's authentication server is unreachable or returns an unexpected status",
		"start that server or fix its address, which for an Ingress is the annotation " + nginxAnnotation + "auth-url", true},
	nodestats.RateLimited: {503, "the clients exceed the route's rate limit",
		"raise the limit in the annotations limit-rps, limit-rpm or limit-connections, unless it is meant to stop these clients", true},
	nodestats.Overloaded: {503, "the proxy has too many open requests", "find out why requests stay open for so long, or serve the site from more nodes", false},
	nodestats.Misconfigured: {0, "the route has an invalid backend, setting or password file, or it leads back to itself",
		"check the Events of the Ingress or the status of the route", true},
	nodestats.SourceDenied: {403, "the route does not allow the clients' addresses",
		"if they should get through, fix the route's whitelist-source-range or denylist-source-range; the access log shows the addresses that Holt sees", true},
	nodestats.WrongPassword: {401, "the route's password file does not accept their passwords", "check the users and passwords in the route's auth-secret", true},
	nodestats.AuthDenied:    {403, "the route's authentication server denies them", "check the log of the authentication server", true},
	nodestats.BodyTooLarge: {413, "their bodies are larger than the route allows",
		"if such uploads should work, raise the annotation " + nginxAnnotation + "proxy-body-size", true},
	nodestats.Abandoned: {0, "the clients gave up before the program answered",
		"find out why the program hangs or is slow; check its log, its CPU limit, and the services that it depends on", false},
	nodestats.RedirectLoop: {0, "the program redirects each URL to itself",
		"Holt sends it plain HTTP, so make it trust the header X-Forwarded-Proto or turn off its own redirect to HTTPS; also check the route's rewrites", false},
}

// outcomesOfReach are those of requests to a pod that is gone.
var outcomesOfReach = []nodestats.Outcome{nodestats.NoEndpoint, nodestats.Unreachable, nodestats.Timeout, nodestats.AuthFailed}

// explainOutcome gives a finding about requests its cause, if their outcome shows one.
func explainOutcome(f *holtapi.Finding, t *failingTraffic, symptom string) {
	if t.Outcome == nodestats.NotFound {
		f.Cause = holtapi.Joined(symptom, fmt.Sprintf("the program has found nothing for any of the %d requests since the last change", t.Total))
		f.Next = "check that the program serves these paths; a route passes its path prefix on, unless it has a rewrite"
		f.Unexplained = ""
		return
	}
	if i := slices.IndexFunc(t.service.Spec.Ports, suggestsTLS); i >= 0 && t.Outcome == "400" {
		f.Cause = f.Unexplained + holtapi.PossibleCause + fmt.Sprintf("the program may expect HTTPS on the Service's port %d", t.service.Spec.Ports[i].Port)
		f.Next = "if the route does not use TLS yet, " + nextProtocol
		return
	}
	text, known := outcomeTexts[t.Outcome]
	if !known {
		return
	}
	result := "were not served,"
	if t.Mixed {
		result += " lately"
	} else if text.status != 0 {
		result = fmt.Sprintf("got the status %d,", text.status)
	}
	f.Cause = holtapi.Joined(symptom, fmt.Sprintf("%d of the last %d requests %s because %s", t.Failed, t.Total, result, text.cause))
	f.Next = text.next
	f.Unexplained = ""
}

func suggestsTLS(port corev1.ServicePort) bool {
	const https = 443 // ports such as 8443 and 9443 count too
	return port.Port%1000 == https || port.TargetPort.IntVal%1000 == https || strings.Contains(port.Name, "https")
}

// judgeRequests returns the verdict on traffic that keeps failing or being rejected. changed is the time of the last repair.
func (v visit) judgeRequests(f observed.Failures, changed time.Time) (verdict observed.Verdict, matters bool) {
	if verdict, failing := f.Judge(changed); failing {
		return verdict, true
	}
	// A quiet site takes long to prove a new problem, but one failure shows that the change has not fixed the old one.
	if verdict, wasFailing := f.Judge(time.Time{}); wasFailing && f.HasOnlyFailedSince(changed) {
		return verdict, true
	}
	verdict, rejected := f.JudgeRejections(changed)
	// Crawlers get these statuses from any quiet site.
	isCommon := verdict.Outcome == nodestats.NotFound || verdict.Outcome == nodestats.Unauthorized
	if rejected && (verdict.FollowsChange || !isCommon) {
		return verdict, true
	}
	return f.JudgeOversized(changed, v.Now)
}

// mayBeIntended reports whether the requests are rejected in a way that a site's owner often wants, or that no change explains.
func (t failingTraffic) mayBeIntended() bool {
	switch t.Outcome {
	case nodestats.NotFound, nodestats.RedirectLoop:
		return false
	case nodestats.Abandoned, "400", "405", "421":
		return !t.FollowsChange
	}
	return t.Outcome.IsRejection()
}

// unroutedRequests points out visitors of a site's host whose requests have matched no path since the site was changed.
func (v visit) unroutedRequests() {
	edits := v.Observed.Edits(v.key)
	if len(edits) == 0 || v.hasError() {
		return
	}
	for _, f := range v.failuresIn(v.key.Namespace) {
		if f.Object != v.key || f.Target.Path != nodestats.NoPath {
			continue
		}
		verdict, rejected := f.JudgeRejections(edits[len(edits)-1].Time)
		if !rejected || !verdict.FollowsChange || v.Now.Sub(verdict.Last) > time.Minute {
			continue
		}
		v.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Advisory: true, Since: verdict.Since, Command: v.kubectl("describe"),
			Cause: fmt.Sprintf("%d recent requests to %s got the status 404, because none of its hosts and paths matches them", verdict.Total, f.Target.Host),
			Next:  "if they should be served, fix the host, the path or its type; Exact matches a single path, and Prefix matches whole path segments"})
	}
}
