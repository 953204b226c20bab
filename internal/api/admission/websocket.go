package admission

import (
	"bufio"
	"net"
	"net/http"
)

// Hijack implements http.Hijacker, for a WebSocket. The exchange goes on counting what passes the connection.
func (e *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(e.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	if e.upgraded != nil {
		e.upgraded.Reader = buffers.Reader
		buffers = bufio.NewReadWriter(bufio.NewReader(e.upgraded), buffers.Writer)
	}
	return hijackedConn{conn, e}, buffers, nil
}

// hijackedConn is the connection of a WebSocket.
type hijackedConn struct {
	net.Conn
	exchange *exchange
}

// Write implements net.Conn.
func (c hijackedConn) Write(b []byte) (int, error) { return c.exchange.writeTo(c.Conn, b) }
