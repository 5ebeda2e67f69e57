package stepd

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, isOpen := <-l; isOpen {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// A lossyConn loses what is written to it once it is dead, like a path that a NAT has forgotten.
type lossyConn struct {
	net.Conn
	isDead atomic.Bool
}

func (c *lossyConn) Write(bytes []byte) (int, error) {
	if c.isDead.Load() {
		return len(bytes), nil
	}
	return c.Conn.Write(bytes)
}

func TestASubmitOutlastsADeadConnectionToAProxyWithHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var protocols http.Protocols
		protocols.SetUnencryptedHTTP2(true)
		listener, opened := make(pipeListener), make(chan *lossyConn, 10)
		proxy := &http.Server{Protocols: &protocols, Handler: http.HandlerFunc(
			func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"id": "7"}`) })}
		go proxy.Serve(listener)
		defer proxy.Close()
		client, _ := NewClient(ClientConfig{Endpoint: Endpoint{Server: "http://proxy"}})
		client.route.transport.Protocols = &protocols
		client.route.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			conn := &lossyConn{Conn: near}
			listener <- far
			opened <- conn
			return conn, nil
		}

		for range 2 {
			if job, err := client.Submit(t.Context(), Job{Workflow: "shop.order"}); job.ID != "7" {
				t.Fatal(err)
			}
			(<-opened).isDead.Store(true)
		}
	})
}
