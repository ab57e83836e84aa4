package topic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Mail is the operator's SMTP server. The zero value sends no mail.
type Mail struct {
	// URL is smtps://[USER@]HOST:PORT for TLS, or smtp:// for STARTTLS if the server offers it. A password is never
	// sent to another machine without TLS.
	URL      string
	Password string
	From     string // an address
}

func isAddress(text string) bool {
	a, err := mail.ParseAddress(text)
	return err == nil && a.Address == text && len(text) <= 254
}

// Validate returns an error that names an invalid setting.
func (m Mail) Validate() error {
	if m.URL == "" {
		return nil
	}
	u, err := url.Parse(m.URL)
	if err != nil || u.Scheme != "smtp" && u.Scheme != "smtps" || u.Port() == "" || u.Redacted() != m.URL {
		return errors.New("smtp-url: want smtp://[USER@]HOST:PORT or smtps://[USER@]HOST:PORT, without a password")
	}
	if !isAddress(m.From) {
		return errors.New("smtp-from: smtp-url needs a sender address")
	}
	return nil
}

// Email is rate-limited per account and node, because abuse would harm the reputation of the operator's mail server.
const mailInterval, mailBurst = 10 * time.Second, 100

func (d *delivery) mailRate() *rate.Limiter {
	l, _ := d.mailRates.LoadOrStore(d.topic.Account, rate.NewLimiter(rate.Every(mailInterval), mailBurst))
	return l.(*rate.Limiter)
}

// mailDelay returns how long the next mail of the account must wait.
func (d *delivery) mailDelay() time.Duration {
	return time.Duration((1 - d.mailRate().Tokens()) * float64(mailInterval))
}

func (d *delivery) sendMail(ctx context.Context, n *notification) error {
	// Consume a token. The caller has already checked mailDelay.
	d.mailRate().Reserve()
	from := mail.Address{Name: d.topic.Settings["DisplayName"], Address: d.own.Mail.From}
	subject, text := cmp.Or(n.Subject, "Notification"), n.Message+"\n\n--\nTo unsubscribe, visit "+n.UnsubscribeURL
	if n.Token != "" { // unconfirmed recipients must not receive tenant-controlled text
		from.Name, subject, text = "", "Confirm your subscription", n.Message+"\n\nSubscribeURL: "+n.SubscribeURL
	}
	if d.to.Protocol == "email-json" {
		text = n.text()
	}
	var b bytes.Buffer
	_, domain, _ := strings.Cut(from.Address, "@")
	fmt.Fprintf(&b, "From: %s\nTo: %s\nSubject: %s\nDate: %s\nMessage-ID: <%s@%s>\nAuto-Submitted: auto-generated\n"+
		"MIME-Version: 1.0\nContent-Type: text/plain; charset=UTF-8\nContent-Transfer-Encoding: quoted-printable\n\n",
		&from, d.to.Endpoint, mime.BEncoding.Encode("UTF-8", subject), time.Now().Format(time.RFC1123Z), n.MessageID,
		domain)
	w := quotedprintable.NewWriter(&b)
	fmt.Fprintln(w, text)
	_ = w.Close() // a buffer cannot fail
	err := d.own.Mail.send(ctx, d.to.Endpoint, b.Bytes())
	d.Metrics.RecordRound("mail", err)
	return err
}

// send sends one mail. Every failure is reported as a server error, except an SMTP rejection of the recipient or the
// content.
func (m Mail) send(ctx context.Context, to string, text []byte) error {
	u, _ := url.Parse(m.URL) // already validated by Validate
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return fmt.Errorf("smtp-url: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c, err := m.begin(conn, u)
	if err != nil {
		return fmt.Errorf("smtp-url: %w", err)
	}
	var w io.WriteCloser
	if err = c.Rcpt(to); err == nil {
		w, err = c.Data()
	}
	if err == nil {
		_, err = w.Write(text)
		err = errors.Join(err, w.Close())
	}
	_ = c.Quit() // the outcome is known
	if refusal, ok := errors.AsType[*textproto.Error](err); ok && refusal.Code >= 500 {
		return errs.New(errs.Invalid, "", "SMTP status %d", refusal.Code)
	} else if ok {
		return errs.New(errs.Unavailable, "", "SMTP status %d", refusal.Code)
	}
	return err
}

// begin secures a connection, logs in and names the sender.
func (m Mail) begin(conn net.Conn, u *url.URL) (*smtp.Client, error) {
	secure := &tls.Config{ServerName: u.Hostname()}
	if u.Scheme == "smtps" {
		conn = tls.Client(conn, secure)
	}
	c, err := smtp.NewClient(conn, u.Hostname())
	if err != nil {
		return nil, err
	}
	if offered, _ := c.Extension("STARTTLS"); offered && u.Scheme == "smtp" {
		err = c.StartTLS(secure)
	}
	if err == nil && u.User != nil {
		err = c.Auth(smtp.PlainAuth("", u.User.Username(), m.Password, u.Hostname()))
	}
	if err == nil {
		err = c.Mail(m.From)
	}
	return c, err
}
