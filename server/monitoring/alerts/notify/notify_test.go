package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

var noon = time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)

const hostile = "``` @everyone <!channel> <https://a.example|b> 😀\r\nBcc: c@a.example\u2028=?utf-8?q?=0A?="

func messageOf(alerts ...holtapi.Alert) holtapi.AlertMessage {
	return holtapi.AlertMessage{Cluster: "prod", Server: "s1", Time: noon, Alerts: alerts}
}

func hostileMessage(count int) holtapi.AlertMessage {
	alert := holtapi.Alert{State: holtapi.AlertFiring, Level: holtapi.LevelDown, Object: hostile, Namespace: hostile, Next: hostile, Command: hostile,
		Reason: strings.Repeat(hostile, 60), AffectedCount: 1, Affected: []holtapi.AffectedObject{{Object: hostile}},
		Changes: []holtapi.RecentChange{{Object: hostile, User: hostile, Summary: hostile}}, Log: &holtapi.LogExcerpt{Pod: hostile, Lines: []string{hostile}},
		Output: hostile}
	m := messageOf()
	for range count {
		m.Alerts = append(m.Alerts, alert)
	}
	return m
}

// The URLs are only parsed.
func TestParse(t *testing.T) {
	for raw, want := range map[string]string{
		"https://ntfy.sh/topic/":                             "ntfy ntfy.sh https://ntfy.sh/topic",
		"ntfy://:tk@push.a.example/topic?priority=5":         "ntfy *.a.example https://:tk@push.a.example/topic?priority=5",
		"ntfy://10.0.0.1:80/topic?Scheme=http":               "ntfy 10.0.0.1 http://10.0.0.1:80/topic",
		"ntfy+https://a.example/ntfy/topic":                  "ntfy a.example https://a.example/ntfy/topic",
		"https://hooks.slack.com/services/T/B/X":             "slack *.slack.com https://hooks.slack.com/services/T/B/X",
		"slack://hook:T-B-X@webhook":                         "slack *.slack.com https://hooks.slack.com/services/T/B/X",
		"slack://bot@T/B/X":                                  "slack *.slack.com https://hooks.slack.com/services/T/B/X",
		"mattermost://bot@a.example/X":                       "mattermost a.example https://a.example/hooks/X",
		"https://discord.com/api/webhooks/1/X":               "discord discord.com https://discord.com/api/webhooks/1/X",
		"discord://X@1?thread_id=2":                          "discord discord.com https://discord.com/api/webhooks/1/X?thread_id=2",
		"telegram://1:X@telegram?chats=-5:7":                 "telegram *.telegram.org https://api.telegram.org/bot1:X/sendMessage",
		"https://api.telegram.org/bot1:X?chat_id=5":          "telegram *.telegram.org https://api.telegram.org/bot1:X/sendMessage",
		"https://secret.m.a.example/x?b=1&a=2":               "webhook *.a.example https://secret.m.a.example/x?b=1&a=2",
		"generic+https://a.example/x?template=json&@A=b&c=d": "webhook a.example https://a.example/x?c=d",
		"generic://a.example/x?disabletls=yes":               "webhook a.example http://a.example/x",
	} {
		target, err := Parse(raw)
		if err != nil {
			t.Errorf("%s: %v", raw, err)
		} else if got := fmt.Sprint(target.Kind, " ", target.Host(), " ", target.endpoint); got != want {
			t.Errorf("%s: got %s, want %s", raw, got, want)
		}
	}
}

func TestAnInvalidURLIsNotRepeated(t *testing.T) {
	for _, raw := range []string{
		"", "hush", "ntfy.sh/hush", "https://a.example/hush\n", "https://hush:%zz@a.example", "https://a.example/?hush=%zz", "file:///hush",
		"hush://a.example", "hush+https://a.example", "mail+https://hush.example", "https://ntfy.sh/?hush", "slack://xoxb:hush@C1", "discord://hush",
		"telegram://1:hush@telegram", "telegram://1:hush@telegram?chats=1,2", "generic://a.example?@a=hush%0Ab", "smtp://u:hush@a.example",
		"smtp://a.example?from=a@a.example&to=hush@a.example%0D%0ABcc:b@a.example",
		"smtp://u:hush@a.example?from=a@a.example&to=b@a.example&encryption=None", "https://a.example/" + strings.Repeat("hush", MaxURL),
	} {
		if _, err := Parse(raw); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%.80q: %v", raw, err)
		}
	}
}

func TestText(t *testing.T) {
	node := holtapi.Alert{State: holtapi.AlertFiring, Level: holtapi.LevelDown, Object: "node/agent-1", Reason: "is not responding", Next: "start it",
		Command: "holt why node/agent-1", Since: noon, AffectedCount: 7,
		Affected: []holtapi.AffectedObject{{Object: "deployment/web", Namespace: "shop", Level: holtapi.LevelAtRisk}}}
	job := holtapi.Alert{State: holtapi.AlertResolved, Object: "job/a", Namespace: "shop", Reason: "crashed", Since: noon, Until: noon.Add(time.Hour)}
	const want = `[prod] 1 problem, 1 resolved

node/agent-1 is down
Problem: is not responding
Affected (7): deployment/web in shop (at risk), and 6 more
Next step: start it
Run: holt why node/agent-1
Since: 2027-01-02 12:00 UTC

Resolved: job/a in shop
The problem was: crashed
It lasted 60m and ended at 2027-01-02 13:00 UTC.

Sent by server s1 of the Holt cluster prod.`
	if got := titleAndBody(messageOf(node, job), maxChatText, unescaped); got != want {
		t.Errorf("got:\n%s", got)
	}
	if got := title(messageOf(node)); got != "[prod] node/agent-1 is down" {
		t.Errorf("the title is %q", got)
	}
}

// capture sends the message to a mock, whose address replaces HOST in the URL.
func capture(t *testing.T, url string, m holtapi.AlertMessage) (req *http.Request, content []byte) {
	t.Helper()
	mock := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		req = r
		content, _ = io.ReadAll(r.Body) // a short body fails the caller's checks
	}))
	defer mock.Close()
	target, err := Parse(strings.Replace(url, "HOST", mock.Listener.Addr().String(), 1))
	testkit.Must(t, err)
	testkit.Must(t, NewSender("test").Send(t.Context(), target, m))
	return req, content
}

func checkText(t *testing.T, text string, limit, alerts int) {
	t.Helper()
	if len(text) > limit || !utf8.ValidString(text) || !strings.Contains(text, "cluster prod") {
		t.Errorf("the text has %d bytes, is invalid, or lacks the cluster:\n%s", len(text), text)
	}
	if strings.Contains(text, "\nBcc") || strings.ContainsAny(text, "\r\u2028") {
		t.Errorf("a user has added a line:\n%s", text)
	}
	if alerts > 100 && !strings.Contains(text, " more. Run holt status") {
		t.Errorf("the text does not count the alerts that it omits:\n%s", text)
	}
}

func TestHostileTextInChats(t *testing.T) {
	for _, alerts := range []int{1, 2, 500} {
		m := hostileMessage(alerts)
		for kind, limit := range map[Kind]int{Slack: 4000, Mattermost: 4000, Discord: 2000} {
			_, content := capture(t, string(kind)+"+http://HOST/hook", m)
			var payload struct{ Text, Content string }
			testkit.Must(t, json.Unmarshal(content, &payload))
			text := payload.Text + payload.Content
			checkText(t, text, limit, alerts)
			if !strings.HasPrefix(text, "```\n") || !strings.HasSuffix(text, "\n```") || strings.Count(text, "`") != 6 {
				t.Errorf("%s: the text leaves its code block:\n%s", kind, text)
			}
			if strings.Contains(text, "@everyone") || kind != Discord && strings.Contains(text, "<") {
				t.Errorf("%s: the text has a mention or a link:\n%s", kind, text)
			}
			for _, want := range map[Kind][]string{
				Slack:   {`"unfurl_links":false`, `"unfurl_media":false`},
				Discord: {`"allowed_mentions":{"parse":[]}`, `"flags":4`},
			}[kind] {
				if !strings.Contains(string(content), want) {
					t.Errorf("%s: the request lacks %s", kind, want)
				}
			}
		}
	}
}

func TestTelegram(t *testing.T) {
	req, content := capture(t, "telegram+http://HOST/bot1:X?chat_id=-5&message_thread_id=7", hostileMessage(500))
	var payload struct{ Text string }
	testkit.Must(t, json.Unmarshal(content, &payload))
	checkText(t, payload.Text, 4096, 500)
	want := fmt.Sprintf(`{"chat_id":"-5","entities":[{"length":%d,"offset":0,"type":"pre"}],"link_preview_options":{"is_disabled":true},`+
		`"message_thread_id":7,"text":`, len(utf16.Encode([]rune(payload.Text))))
	if req.URL.String() != "/bot1:X/sendMessage" || !strings.HasPrefix(string(content), want) {
		t.Errorf("%s: %.200s", req.URL, content)
	}
}

func TestNtfy(t *testing.T) {
	req, content := capture(t, "ntfy://user:word@HOST/topic?scheme=http", hostileMessage(1))
	checkText(t, string(content), 4096, 1)
	user, password, _ := req.BasicAuth()
	query := req.URL.Query()
	if req.URL.Path != "/topic" || user != "user" || password != "word" || query.Get("priority") != "high" ||
		!strings.HasPrefix(query.Get("title"), "[prod] ") || req.Header.Get("Bcc") != "" {
		t.Errorf("%s with %v", req.URL, req.Header)
	}
}

func TestWebhook(t *testing.T) {
	req, content := capture(t, "generic+http://HOST/x?@Authorization=Bearer+abc", hostileMessage(130))
	var got holtapi.AlertMessage
	testkit.Must(t, json.Unmarshal(content, &got))
	if req.Header.Get("Authorization") != "Bearer abc" || got.Title != "[prod] 130 problems" || len(got.Alerts) != 100 || got.Omitted != 30 {
		t.Errorf("%v: %q with %d alerts, %d omitted", req.Header, got.Title, len(got.Alerts), got.Omitted)
	}
	test := messageOf()
	test.Test = true
	_, content = capture(t, "http://HOST/x", test)
	const want = `{"cluster":"prod","server":"s1","time":"2027-01-02T12:00:00Z","test":true,"title":"[prod] Test message from Holt","message":`
	if !strings.HasPrefix(string(content), want) || !strings.HasSuffix(string(content), `"alerts":[]}`) {
		t.Errorf("got %s", content)
	}
}

func TestFailuresRevealNothing(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect was followed") }))
	defer elsewhere.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, elsewhere.URL, http.StatusTemporaryRedirect)
		case "/busy":
			w.Header().Set("Retry-After", "30")
			w.WriteHeader(http.StatusTooManyRequests)
		case "/silent":
			_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
			cancel()
			<-r.Context().Done()
		default:
			http.Error(w, r.URL.String(), http.StatusNotFound)
		}
	}))
	defer mock.Close()
	untrusted := httptest.NewTLSServer(nil)
	defer untrusted.Close()
	for _, c := range []struct{ url, want string }{
		{mock.URL + "/moved", "no redirects"},
		{mock.URL + "/busy", "HTTP 429"},
		{mock.URL + "/gone", "HTTP 404"},
		{untrusted.URL + "/", "TLS certificate"},
		{strings.Replace(mock.URL, "http", "https", 1) + "/", "does not use TLS"},
		{mock.URL + "/silent", "did not answer"},
	} {
		target, err := Parse(c.url + "?token=hush")
		testkit.Must(t, err)
		err = NewSender("test").Send(ctx, target, hostileMessage(1))
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "hush") || strings.Contains(text, "127.0.0.1") {
			t.Errorf("%s: %v", c.url, err)
		}
		if status, ok := errors.AsType[*StatusError](err); ok && status.Code == http.StatusTooManyRequests && status.RetryAfter != 30*time.Second {
			t.Errorf("Retry-After is %s", status.RetryAfter)
		}
	}
}

func TestAnUnknownEndHasNoDuration(t *testing.T) {
	began := time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)
	lines := describe(holtapi.Alert{State: holtapi.AlertResolved, Since: began, OverBy: began.Add(time.Hour)})
	if want := "It began at 2027-01-02 12:00 UTC, and was over by 2027-01-02 13:00 UTC."; lines[1] != want {
		t.Errorf("got %q, want %q", lines[1], want)
	}
}

func TestATitleOnlySaysWhatIsBroken(t *testing.T) {
	for _, c := range []struct{ id, object, reason, firing, resolved string }{
		{"/server/a", "server/a", "is not responding", "server/a is down", "Resolved: server/a"},
		{"/server/a#1", "server/a", "the backup failed", "server/a: the backup failed", "Resolved: server/a: the backup failed"},
		{holtapi.QuorumAlertID, "cluster", "no quorum", "Quorum lost, as seen from b", "Resolved: b has a quorum again"},
	} {
		for state, want := range map[holtapi.AlertState]string{holtapi.AlertFiring: c.firing, holtapi.AlertResolved: c.resolved} {
			alert := holtapi.Alert{ID: c.id, State: state, Level: holtapi.LevelDown, Object: c.object, Reason: c.reason}
			if got := title(holtapi.AlertMessage{Cluster: "prod", Server: "b", Alerts: []holtapi.Alert{alert}}); got != "[prod] "+want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}
