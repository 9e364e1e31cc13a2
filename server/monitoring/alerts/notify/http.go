package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf16"

	"github.com/holt-project/holt/internal/holtapi"
)

const (
	// Timeout bounds one attempt.
	Timeout = 10 * time.Second

	// The limits of the text are in bytes, which is never more than a service's limit in characters.
	maxDiscordText = 2000
	maxChatText    = 4000 // for ntfy, Slack, Mattermost and Telegram
	maxLongText    = 60_000
	// maxWebhookAlerts bounds the alerts in the JSON of a webhook.
	maxWebhookAlerts = 100

	discordSuppressEmbeds = 1 << 2
)

// Sender sends messages.
type Sender struct {
	client    *http.Client
	userAgent string
	// tls is nil except in tests, which have their own CA.
	tls *tls.Config
}

// NewSender returns a Sender that uses the HTTP proxy of the environment. It keeps no connections open.
func NewSender(userAgent string) *Sender {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSHandshakeTimeout: Timeout,
		MaxResponseHeaderBytes: 64 << 10}
	keepRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Sender{client: &http.Client{Transport: transport, CheckRedirect: keepRedirect}, userAgent: userAgent}
}

// Send makes one attempt to deliver the message. It fills in the message's title and text.
func (s *Sender) Send(ctx context.Context, t *Target, m holtapi.AlertMessage) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	endpoint := *t.endpoint
	var payload any
	switch t.Kind {
	case Mail:
		return s.sendMail(ctx, t, m)
	case Ntfy:
		endpoint.RawQuery = ntfyQuery(endpoint.Query(), m).Encode()
		header := http.Header{"Content-Type": {"text/plain; charset=utf-8"}}
		return s.request(ctx, http.MethodPost, &endpoint, header, []byte(body(m, maxChatText, unescaped)))
	case Slack:
		payload = map[string]any{"text": codeBlock(m, maxChatText, slackEscapes), "unfurl_links": false, "unfurl_media": false}
	case Mattermost:
		payload = map[string]any{"text": codeBlock(m, maxChatText, mattermostEscapes)}
	case Discord:
		query := endpoint.Query()
		query.Set("wait", "true") // otherwise Discord reports success before it has stored the message
		endpoint.RawQuery = query.Encode()
		payload = map[string]any{"content": codeBlock(m, maxDiscordText, discordEscapes), "flags": discordSuppressEmbeds,
			"allowed_mentions": map[string]any{"parse": []string{}}}
	case Telegram:
		payload = telegramPayload(t, m)
	case Webhook:
		payload = webhookPayload(m)
	}
	encoded, err := json.Marshal(payload)
	if err != nil {
		return fmt.Errorf("encode the message: %w", err)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	maps.Copy(header, t.header)
	return s.request(ctx, http.MethodPost, &endpoint, header, encoded)
}

// Ping sends a GET to a heartbeat's URL.
func (s *Sender) Ping(ctx context.Context, t *Target) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return s.request(ctx, http.MethodGet, t.endpoint, nil, nil)
}

// ntfyQuery adds the title, a priority and an icon. A priority or tags in the receiver's URL take precedence.
func ntfyQuery(query url.Values, m holtapi.AlertMessage) url.Values {
	priority := "default"
	tag := "white_check_mark"
	if len(m.Alerts) > 0 && (m.Alerts[0].State == holtapi.AlertFiring || m.Alerts[0].State == holtapi.AlertWorse) {
		tag = "warning"
		if m.Alerts[0].Level == holtapi.LevelDown {
			priority = "high"
		}
	}
	query.Set("title", title(m))
	if !query.Has("priority") {
		query.Set("priority", priority)
	}
	if !query.Has("tags") {
		query.Set("tags", tag)
	}
	return query
}

// A backtick could end the code block. Slack and Mattermost also interpret <!channel> and <URL|text> inside of one, and
// Mattermost would show Slack's escapes literally.
var (
	slackEscapes      = []string{"`", "'", "&", "&amp;", "<", "&lt;", ">", "&gt;"}
	mattermostEscapes = []string{"`", "'", "<", "‹", ">", "›"}
	discordEscapes    = []string{"`", "'"}
)

// mention matches the @ of a mention, but not that of holt@server.
var mention = regexp.MustCompile(`(^|[^A-Za-z0-9])@`)

// codeBlock returns the message as a block in which a chat service interprets no markup. It also breaks up mentions with a
// zero-width space, for compatible servers that look for them everywhere.
func codeBlock(m holtapi.AlertMessage, limit int, escapes []string) string {
	const fence = "```"
	replacer := strings.NewReplacer(escapes...)
	escape := func(line string) string { return mention.ReplaceAllString(replacer.Replace(line), "$0\u200b") }
	return fence + "\n" + titleAndBody(m, limit-2*len(fence+"\n"), escape) + "\n" + fence
}

// telegramPayload marks the whole text as preformatted, because Telegram finds mentions, commands and links even in plain text.
func telegramPayload(t *Target, m holtapi.AlertMessage) map[string]any {
	text := titleAndBody(m, maxChatText, unescaped)
	payload := map[string]any{"chat_id": t.chat, "text": text, "link_preview_options": map[string]any{"is_disabled": true},
		"entities": []map[string]any{{"type": "pre", "offset": 0, "length": len(utf16.Encode([]rune(text)))}}}
	if t.thread != 0 {
		payload["message_thread_id"] = t.thread
	}
	return payload
}

func webhookPayload(m holtapi.AlertMessage) holtapi.AlertMessage {
	m.Title = title(m)
	m.Text = body(m, maxLongText, unescaped)
	listed := min(len(m.Alerts), maxWebhookAlerts)
	m.Omitted = len(m.Alerts) - listed
	m.Alerts = append([]holtapi.Alert{}, m.Alerts[:listed]...) // never null in the JSON
	return m
}

func (s *Sender) request(ctx context.Context, method string, endpoint *url.URL, header http.Header, content []byte) error {
	req, err := http.NewRequestWithContext(ctx, method, endpoint.String(), bytes.NewReader(content))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	req.Header.Set("User-Agent", s.userAgent)
	maps.Copy(req.Header, header)
	resp, err := s.client.Do(req)
	if err != nil {
		return connectionError(ctx, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusOK && resp.StatusCode < http.StatusMultipleChoices {
		return nil
	}
	// Without a valid number of seconds, the caller chooses the delay.
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16)
	return &StatusError{Code: resp.StatusCode, RetryAfter: time.Duration(seconds) * time.Second}
}

// StatusError is a response that does not accept the message.
type StatusError struct {
	Code int
	// RetryAfter is zero unless the receiver has asked for a delay.
	RetryAfter time.Duration
}

func (e *StatusError) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("it answered with HTTP %d %s", e.Code, http.StatusText(e.Code)))
	switch {
	case e.Code < http.StatusBadRequest:
		return text + "; Holt follows no redirects, so use the final URL"
	case e.Code == http.StatusTooManyRequests, e.Code >= http.StatusInternalServerError:
		return text
	}
	return text + "; check that the URL and its credentials are still valid"
}

// connectionError describes err in Holt's own words, because the errors of the network packages quote hosts and URLs.
func connectionError(ctx context.Context, err error) error {
	peer := "its server"
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "proxyconnect" {
		peer = "the HTTP proxy"
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("the hostname of %s could not be resolved", peer)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the TLS certificate of %s has expired, is for another host, or comes from a CA that this machine does not trust", peer)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return fmt.Errorf("%s does not use TLS on this port", peer)
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("the connection to %s failed: %w", peer, errno)
	}
	if netErr, ok := errors.AsType[net.Error](err); ctx.Err() != nil || ok && netErr.Timeout() {
		return fmt.Errorf("%s did not answer within %s", peer, Timeout)
	}
	return fmt.Errorf("the connection to %s ended without a valid answer", peer)
}
