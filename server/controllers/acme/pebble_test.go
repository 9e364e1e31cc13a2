package acme

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit/acmetest"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestEachChallengeWithAFailingCA(t *testing.T) {
	for _, challenge := range []string{"http-01", "tls-alpn-01"} {
		t.Run(challenge, func(t *testing.T) {
			f := newFixture(t, acmetest.Options{})
			f.closed80.Store(challenge != "http-01")
			requests := 0
			f.ca.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
				requests++
				if requests%9 == 0 {
					acmetest.Problem(w, http.StatusInternalServerError, "serverInternal")
				}
				return requests%9 == 0
			})
			f.configure("challenge=" + challenge)
			f.c.Create(site("a", "a.test", "www.a.test"), site("b", "b.test"), site("twin", "b.test"))
			f.lead(t.Context())
			f.awaitCertificate("a", "a.test", "www.a.test")
			f.awaitCertificate("b", "b.test")
			f.awaitCertificate("twin", "b.test")
			f.wantOrders(3, 3)
			f.await("the end of the challenges", func() bool { return len(f.challenges().Data) == 0 })
		})
	}
}

func TestFailedValidation(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.closed80.Store(true)
	f.configure()
	f.c.Create(site("a", "a.test"), site("b", "unknown.test"))
	f.lead(t.Context())
	f.awaitCertificate("a", "a.test") // by the other challenge
	if message := f.awaitReason("b", "ValidationFailed"); !strings.Contains(message, "not resolve") || !strings.Contains(message, "Next attempt") {
		t.Errorf("the message is %q", message)
	}
	if hosts := f.record("b").Failure.Hosts; !slices.Equal(hosts, []string{"unknown.test"}) {
		t.Errorf("the hosts at fault are %v", hosts)
	}
	f.await("a warning", func() bool {
		return slices.ContainsFunc(controllertest.List[*corev1.Event](f.c), func(e *corev1.Event) bool {
			return e.InvolvedObject.Name == "b" && e.Type == "Warning" && e.Reason == "CertificateValidationFailed"
		})
	})
}

// step-ca leaves a failed challenge pending, with the reason in its field error.
func TestAnErrorOfAnOpenChallenge(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	tried := map[string]bool{}
	var both atomic.Bool
	f.ca.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		challenge := func(kind string) string {
			problem := ""
			if tried[kind] {
				problem = `"error": {"type": "urn:ietf:params:acme:error:connection", "detail": "no route for the test"},`
			}
			return fmt.Sprintf(`{%s "type": %q, "status": "pending", "token": "t", "url": "https://%s%s%[2]s"}`, problem, kind, r.Host, acmetest.PathChallenge)
		}
		w.Header().Set("Content-Type", "application/json")
		if kind, ok := strings.CutPrefix(r.URL.Path, acmetest.PathChallenge); ok {
			tried[kind] = true
			both.Store(len(tried) == 2)
			fmt.Fprint(w, challenge(kind))
			return true
		}
		if !strings.HasPrefix(r.URL.Path, acmetest.PathAuthz) {
			return false
		}
		fmt.Fprintf(w, `{"status": "pending", "identifier": {"type": "dns", "value": "a.test"}, "challenges": [%s, %s]}`, challenge("http-01"), challenge("tls-alpn-01"))
		return true
	})
	f.configure()
	f.c.Create(site("a", "a.test"))
	f.lead(t.Context())
	if message := f.awaitReason("a", "ValidationFailed"); !strings.Contains(message, "no route for the test") {
		t.Errorf("the message is %q", message)
	}
	f.await("the other challenge", both.Load)
}

func TestNoRequestWithoutConsent(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.c.Create(site("a", "a.test"))
	for _, wrong := range []string{"accept-terms=false", "email="} {
		f.configure(wrong)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		f.lead(ended)() // makes one pass
		if r := f.record("a"); r.Secret != "" || f.ca.Counts().Requests > 0 {
			t.Fatalf("%s: the record is %+v, and the CA has seen %+v", wrong, r, f.ca.Counts())
		}
	}
	f.lead(t.Context())
	f.configure()
	f.awaitCertificate("a", "a.test")
	f.c.Delete(f.ca.Settings())
	f.awaitReason("a", "")
	controllertest.Get[*corev1.Secret](f.c, "a")
}

func TestSettingsCorrectedDuringAPass(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.c.Create(site("a", "a.test"))
	f.configure("email=")
	f.onLog = sync.OnceFunc(func() { f.configure() }) // the pass has read the wrong settings, and warns of them
	f.lead(t.Context())
	f.awaitCertificate("a", "a.test")
}

func TestExternalAccountBinding(t *testing.T) {
	key := strings.Repeat("abcd", 16)
	f := newFixture(t, acmetest.Options{KeyID: "id", MACKey: key})
	f.configure("eab-key-id=id", "eab-hmac-key="+strings.ToUpper(key))
	f.c.Create(site("a", "a.test"))
	f.lead(t.Context())
	f.awaitReason("a", "AccountRefused")
	f.configure("eab-key-id=id", "eab-hmac-key="+key)
	f.awaitCertificate("a", "a.test")

	f.configure("eab-key-id=id", "eab-hmac-key="+key, "email=new@example.test")
	f.c.Create(site("b", "b.test"))
	f.awaitCertificate("b", "b.test")
	f.wantOrders(2, 2)
}

func TestTheNextLeaderResumesAtEachStep(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.configure()
	f.c.Create(site("a", "a.test"))
	for _, step := range []string{acmetest.PathNewAccount, acmetest.PathAuthz, acmetest.PathChallenge, acmetest.PathFinalize, acmetest.PathCertificate} {
		term, depose := context.WithCancel(t.Context())
		f.ca.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.HasPrefix(r.URL.Path, step) {
				depose() // the CA acts, and its answer is lost
			}
			return false
		})
		stop := f.lead(term)
		f.await(step, func() bool { return term.Err() != nil })
		stop()
	}
	f.lead(t.Context())
	f.awaitCertificate("a", "a.test")
	f.wantOrders(1, 1)
}

func TestOrdersWaitForAllNodesAndAreBounded(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.silent.Store(true)
	f.configure()
	const sites = maxNamespaceAttempts + 2
	for i := range sites {
		f.c.Create(site(fmt.Sprint("s", i), fmt.Sprintf("s%d.test", i)))
	}
	f.lead(t.Context())
	f.await("the challenges", func() bool { return len(f.challenges().Data) >= maxNamespaceAttempts })
	asked := f.askedSilent.Load()
	f.await("further questions", func() bool { return f.askedSilent.Load() > asked+2*maxNamespaceAttempts })
	if got := f.ca.Counts(); got.Orders != maxNamespaceAttempts || got.Validations > 0 {
		t.Errorf("the CA has seen %+v, want %d orders and no validation", got, maxNamespaceAttempts)
	}
	f.silent.Store(false)
	for i := range sites {
		f.awaitCertificate(fmt.Sprint("s", i), fmt.Sprintf("s%d.test", i))
	}
	f.wantOrders(sites, sites)
}

func TestRetryAfterSurvivesTheLeader(t *testing.T) {
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			f := newFixture(t, acmetest.Options{})
			var asked atomic.Int32
			f.ca.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path != acmetest.PathNewOrder || asked.Add(1) > 1 {
					return false
				}
				w.Header().Set("Retry-After", "7200")
				acmetest.Problem(w, status, "rateLimited")
				return true
			})
			f.configure()
			f.c.Create(site("a", "a.test"))
			stop := f.lead(t.Context())
			if message := f.awaitReason("a", "RateLimited"); !strings.Contains(message, timestamp(f.record("a").Failure.RetryAfter)) {
				t.Errorf("the message %q does not name the CA's time", message)
			}
			stop()
			f.c.Create(site("b", "b.test"))
			f.lead(t.Context())
			f.awaitCertificate("b", "b.test")
			f.wantOrders(1, 1)
		})
	}
}

func TestRenewalFollowsTheCAsWindow(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.configure()
	in := site("a", "a.test")
	f.c.Create(in)
	f.lead(t.Context())
	first := f.awaitCertificate("a", "a.test")
	if r := f.record("a").Renewal; r.At.Before(r.Start) || r.At.After(r.End) || time.Until(r.CheckAt) < 5*time.Hour {
		t.Errorf("the schedule is %+v", r)
	}
	told := false
	f.ca.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if told || !strings.HasPrefix(r.URL.Path, acmetest.PathRenewalInfo) {
			return false
		}
		told = true
		acmetest.RenewNow(w)
		return true
	})
	in.Annotations = map[string]string{retryAnnotation: "1"}
	f.c.Put(in)
	f.await("a new key", func() bool {
		return !slices.Equal(f.awaitCertificate("a", "a.test").RawSubjectPublicKeyInfo, first.RawSubjectPublicKeyInfo)
	})
	f.wantOrders(2, 2)
	if got := f.ca.Counts().Replacements; got != 1 {
		t.Errorf("%d orders name the old certificate, want 1", got)
	}
}

func TestARefusedSecretCostsNoSecondOrder(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	var room atomic.Bool
	f.c.Reject = func(obj fsm.Value) error {
		if s, ok := obj.(*corev1.Secret); ok && s.Type == corev1.SecretTypeTLS && !room.Load() {
			return errors.New("exceeded quota")
		}
		return nil
	}
	f.configure()
	f.c.Create(site("a", "a.test"))
	f.lead(t.Context())
	if message := f.awaitReason("a", "NotStored"); !strings.Contains(message, "exceeded quota") {
		t.Errorf("the message is %q", message)
	}
	room.Store(true)
	f.awaitCertificate("a", "a.test")
	f.wantOrders(1, 1)
}

func TestASecretThatAppearsDuringTheOrderStays(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	f.silent.Store(true)
	f.configure()
	f.c.Create(site("a", "a.test"))
	f.lead(t.Context())
	f.awaitReason("a", "Ordering")
	f.await("the challenge", func() bool { return f.askedSilent.Load() > 0 })
	f.c.Create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "a"}, StringData: map[string]string{"tls.crt": "mine"}})
	f.silent.Store(false)
	f.awaitReason("a", "")
	if got := controllertest.Get[*corev1.Secret](f.c, "a").Data["tls.crt"]; string(got) != "mine" {
		t.Errorf("the user's Secret holds %q", got)
	}
}

func TestACAThatHasForgottenAccountAndOrder(t *testing.T) {
	f := newFixture(t, acmetest.Options{})
	var forgot, registeredAgain atomic.Bool
	f.ca.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == acmetest.PathNewAccount {
			registeredAgain.Store(forgot.Load())
		}
		if !strings.HasPrefix(r.URL.Path, acmetest.PathOrder) || forgot.Swap(true) {
			return false
		}
		acmetest.Problem(w, http.StatusBadRequest, "accountDoesNotExist")
		return true
	})
	f.configure()
	f.c.Create(site("a", "a.test"))
	f.lead(t.Context())
	f.awaitCertificate("a", "a.test")
	f.wantOrders(2, 1)
	if !registeredAgain.Load() {
		t.Error("the account was not registered again")
	}
}
