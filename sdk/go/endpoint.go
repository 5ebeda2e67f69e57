package stepd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

// An Endpoint says where stepd is, and how to authenticate. All fields are optional.
type Endpoint struct {
	// Server is unix:PATH, tcp:HOST:PORT, tls:HOST:PORT or an http:// or https:// address. The
	// default is $STEPD_SERVER, and then the socket that stepctl uses.
	Server string
	// Token is needed for a port, unless there is a TokenFile.
	Token string
	// TokenFile has the token in its first line, and may be replaced while the program runs. The
	// default is $STEPD_TOKEN_FILE.
	TokenFile string
	// CAFile has the trusted certificates as PEM, and may be replaced too. The default is
	// $STEPD_CA_FILE, and then the system's certificates.
	CAFile string
}

var (
	networkAddress = regexp.MustCompile(
		`^(?:(tcp|tls):|(https?)://)(\[[\da-fA-F:.]+\]|[\w.-]+)(:\d+)?((?:/[\w.~-]+)*)/*$`)
	usableToken        = regexp.MustCompile(`^\x{feff}? *([!-~][ -~]*)(\r?\n|$)`)
	usableCertificates = regexp.MustCompile(`-----END `)
)

// A route is an opened [Endpoint].
type route struct {
	server, url, token string
	tokenFile          *credentialFile
	transport          *http.Transport
}

func (e Endpoint) open() (r *route, err error) {
	// Idle connections are dropped before stepd closes them, which would race with a request. With
	// a proxy's HTTP/2, all requests share one connection, and only a ping shows that it is dead.
	r = &route{server: cmp.Or(e.Server, defaultServer()), token: e.Token,
		transport: &http.Transport{IdleConnTimeout: 5 * time.Second, MaxIdleConnsPerHost: 256,
			HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 10 * time.Second}}}
	if path := strings.TrimPrefix(r.server, "unix:"); path != r.server || path[0] == '/' {
		r.url = "http://localhost"
		r.transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		}
		return r, nil
	}
	parts := networkAddress.FindStringSubmatch(r.server)
	if parts == nil || (parts[1] != "" && parts[4] == "") {
		return nil, newError(ErrRefused, "bad_address", "%q is not an address of stepd: use unix:PATH, "+
			"tcp:HOST:PORT, tls:HOST:PORT or http(s)://HOST[:PORT][/PREFIX]", r.server)
	}
	scheme := cmp.Or(parts[2], map[string]string{"tcp": "http", "tls": "https"}[parts[1]])
	r.url = scheme + "://" + parts[3] + parts[4] + parts[5]
	if !isPrintable(e.Token) {
		return nil, newError(ErrRefused, "bad_token", "the token may have only printable ASCII characters")
	}
	if path := cmp.Or(e.TokenFile, os.Getenv("STEPD_TOKEN_FILE")); path != "" && e.Token == "" {
		if r.tokenFile, err = openCredentialFile(path, usableToken); err != nil {
			return nil, newError(ErrNotAllowed, "no_token", "cannot read a token from %s: %w", path, err)
		}
	}
	if path := cmp.Or(e.CAFile, os.Getenv("STEPD_CA_FILE")); path != "" && scheme == "https" {
		file, err := openCredentialFile(path, usableCertificates)
		if err != nil {
			return nil, newError(ErrRefused, "bad_ca_file", "cannot read certificates from %s: %w", path, err)
		}
		r.transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM([]byte(file.current()))
			return (&tls.Dialer{Config: &tls.Config{RootCAs: roots}}).DialContext(ctx, network, address)
		}
	}
	return r, nil
}

func isPrintable(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' })
}

// header has the current token, if any.
func (r *route) header() http.Header {
	token := r.token
	if r.tokenFile != nil {
		token = strings.TrimSpace(usableToken.FindStringSubmatch(r.tokenFile.current())[1])
	}
	if token == "" {
		return http.Header{}
	}
	return http.Header{"Authorization": {"Bearer " + token}}
}

// defaultServer returns the address that stepctl uses.
func defaultServer() string {
	const system = "/var/lib/stepd/stepd.sock"
	if server := os.Getenv("STEPD_SERVER"); server != "" {
		return server
	}
	folder := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(folder) {
		home, _ := os.UserHomeDir()
		folder = home + "/.local/state"
	}
	own := folder + "/stepd/stepd.sock"
	_, lacksOwn := os.Stat(own)
	_, lacksSystem := os.Stat(system)
	if os.Geteuid() == 0 || (lacksOwn != nil && lacksSystem == nil) {
		return "unix:" + system
	}
	return "unix:" + own
}

// A credentialFile may be rewritten or replaced while the program runs.
type credentialFile struct {
	path   string // Its links are unresolved, because Kubernetes swaps them.
	usable *regexp.Regexp

	mu      sync.Mutex
	content string
}

func openCredentialFile(path string, usable *regexp.Regexp) (*credentialFile, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if !usable.Match(content) {
		return nil, errors.New("the file has none")
	}
	path, err = filepath.Abs(path)
	return &credentialFile{path: path, usable: usable, content: string(content)}, err
}

// current reads the file. While that is missing, unusable or half written, the last content stays.
func (f *credentialFile) current() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if facts, err := os.Stat(f.path); err == nil && facts.Mode().IsRegular() {
		read, _ := os.ReadFile(f.path)
		content := string(read)
		isPartial := strings.HasSuffix(f.content, "\n") && !strings.HasSuffix(content, "\n") &&
			len(content) < len(strings.TrimSpace(f.content)) &&
			time.Since(facts.ModTime()).Abs() <= 5*time.Second
		if !isPartial && f.usable.MatchString(content) {
			f.content = content
		}
	}
	return f.content
}
