package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
)

// encryption says how a connection to a mail server is protected.
type encryption int

const (
	startTLSIfOffered encryption = iota
	startTLSRequired
	implicitTLS
	noTLS
)

type mailOptions struct {
	from       *mail.Address
	to         []*mail.Address
	port       string
	encryption encryption
}

func mailTarget(u *url.URL) (*Target, error) {
	// A plus sign is far more likely to be part of an address than to stand for a space.
	u.RawQuery = strings.ReplaceAll(u.RawQuery, "+", "%2B")
	query := u.Query()
	from, fromErr := mail.ParseAddress(option(query, "from", "fromaddress"))
	to, toErr := mail.ParseAddressList(option(query, "to", "toaddresses"))
	if fromErr != nil || toErr != nil || len(to) == 0 {
		return nil, errors.New("the URL needs a valid sender and recipient; use the form smtp://USER:PASSWORD@HOST:587?from=ADDRESS&to=ADDRESS,ADDRESS")
	}
	from.Name = cmp.Or(option(query, "fromname"), from.Name, "Holt")
	options := mailOptions{from: from, to: to}
	mode := strings.ToLower(cmp.Or(option(query, "encryption"), "auto"))
	switch {
	case !slices.Contains([]string{"auto", "none", "explicittls", "implicittls"}, mode):
		return nil, errors.New("the URL's encryption must be Auto, None, ExplicitTLS or ImplicitTLS")
	case u.Scheme == "smtps", mode == "implicittls", mode == "auto" && u.Port() == "465":
		options.encryption = implicitTLS
	case mode == "none" && u.User != nil:
		return nil, errors.New("a password is never sent without TLS; remove either the login or encryption=None from the URL")
	case mode == "none":
		options.encryption = noTLS
	case mode == "explicittls", u.User != nil, isYes(option(query, "requirestarttls")):
		options.encryption = startTLSRequired
	}
	options.port = cmp.Or(u.Port(), "25")
	if options.encryption == implicitTLS {
		options.port = cmp.Or(u.Port(), "465")
	}
	return &Target{Kind: Mail, endpoint: u, mail: options}, nil
}

var errNoStartTLS = errors.New("the mail server does not offer STARTTLS; use its port for TLS, usually 587 or 465")

func (s *Sender) sendMail(ctx context.Context, t *Target, m holtapi.AlertMessage) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(t.endpoint.Hostname(), t.mail.port))
	if err != nil {
		return connectionError(ctx, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // package smtp has no timeouts of its own
	defer stop()

	step, err := s.converse(conn, t, mailContent(t.mail, m))
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		return fmt.Errorf("the mail server rejected %s with code %d", step, reply.Code)
	}
	if err == nil || errors.Is(err, errNoStartTLS) {
		return err
	}
	return connectionError(ctx, err)
}

// converse runs the SMTP session. After an error, step names what the server was asked to accept.
func (s *Sender) converse(conn net.Conn, t *Target, content []byte) (step string, err error) {
	host := t.endpoint.Hostname()
	tlsConfig := cmp.Or(s.tls, &tls.Config{}).Clone()
	tlsConfig.ServerName = host
	if t.mail.encryption == implicitTLS {
		conn = tls.Client(conn, tlsConfig)
	}
	client, err := smtp.NewClient(conn, host)
	if err != nil {
		return "the connection", err
	}
	if err := client.Hello(domainOf(t.mail.from)); err != nil {
		return "the connection", err
	}
	offersTLS, _ := client.Extension("STARTTLS")
	switch {
	case t.mail.encryption == implicitTLS, t.mail.encryption == noTLS:
	case offersTLS:
		if err := client.StartTLS(tlsConfig); err != nil {
			return "STARTTLS", err
		}
	case t.mail.encryption == startTLSRequired:
		return "", errNoStartTLS
	}
	if t.endpoint.User != nil {
		if err := client.Auth(chooseAuth(client, t.endpoint)); err != nil {
			return "the login", err
		}
	}
	if err := client.Mail(t.mail.from.Address); err != nil {
		return "the sender", err
	}
	for _, recipient := range t.mail.to {
		if err := client.Rcpt(recipient.Address); err != nil {
			return "a recipient", err
		}
	}
	data, err := client.Data()
	if err != nil {
		return "the message", err
	}
	if _, err := data.Write(content); err != nil {
		return "the message", err
	}
	if err := data.Close(); err != nil {
		return "the message", err
	}
	_ = client.Quit() // the server has accepted the message, so a retry would send it twice
	return "", nil
}

func domainOf(address *mail.Address) string {
	return address.Address[strings.LastIndex(address.Address, "@")+1:]
}

// chooseAuth prefers PLAIN. Microsoft's servers offer only LOGIN.
func chooseAuth(client *smtp.Client, u *url.URL) smtp.Auth {
	password, _ := u.User.Password()
	_, offered := client.Extension("AUTH")
	mechanisms := strings.Fields(strings.ToUpper(offered))
	if slices.Contains(mechanisms, "LOGIN") && !slices.Contains(mechanisms, "PLAIN") {
		return &loginAuth{answers: []string{u.User.Username(), password}}
	}
	return smtp.PlainAuth("", u.User.Username(), password, u.Hostname())
}

// loginAuth implements the LOGIN mechanism, in which the server asks for the user and then for the password.
type loginAuth struct{ answers []string }

// Start implements smtp.Auth.
func (a *loginAuth) Start(*smtp.ServerInfo) (string, []byte, error) { return "LOGIN", nil, nil }

// Next implements smtp.Auth.
func (a *loginAuth) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(a.answers) == 0 {
		return nil, errors.New("the mail server asks for more than a user and a password")
	}
	answer := a.answers[0]
	a.answers = a.answers[1:]
	return []byte(answer), nil
}

func mailContent(options mailOptions, m holtapi.AlertMessage) []byte {
	var recipients []string
	for _, recipient := range options.to {
		recipients = append(recipients, recipient.String())
	}
	// A mail program would decode "=?" as the start of an encoded word, which can hold line breaks.
	subject := mime.BEncoding.Encode("utf-8", strings.ReplaceAll(title(m), "=?", "= ?"))
	var content bytes.Buffer
	for _, header := range []string{
		"From: " + options.from.String(),
		"To: " + strings.Join(recipients, ",\r\n "),
		"Subject: " + strings.ReplaceAll(subject, "?= =?", "?=\r\n =?"),
		"Date: " + m.Time.Format(time.RFC1123Z),
		"Message-ID: <" + rand.Text() + "@" + domainOf(options.from) + ">",
		"Auto-Submitted: auto-generated",
		"MIME-Version: 1.0",
		"Content-Type: text/plain; charset=utf-8",
		"Content-Transfer-Encoding: quoted-printable",
		"",
	} {
		content.WriteString(header + "\r\n")
	}
	// Writes to a buffer cannot fail.
	encoder := quotedprintable.NewWriter(&content)
	_, _ = encoder.Write([]byte(body(m, maxLongText, unescaped) + "\n"))
	_ = encoder.Close()
	return content.Bytes()
}
