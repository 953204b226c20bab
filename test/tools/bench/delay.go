package main

import (
	"context"
	"fmt"
	"net"
	"time"
)

// delayedChunks is how many reads of a connection can be under way in a delay line.
const delayedChunks = 4096

// startDelayLine forwards the connections to one address to another until ctx ends. Each direction takes half of the round trip.
func startDelayLine(ctx context.Context, from, to string, roundTrip time.Duration) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", from)
	if err != nil {
		return fmt.Errorf("open a delay line: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			out, err := new(net.Dialer).DialContext(ctx, "tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			go copyLate(out, in, roundTrip/2)
			go copyLate(in, out, roundTrip/2)
		}
	}()
	return nil
}

// copyLate copies with a delay until from ends, and then closes to.
func copyLate(to, from net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, delayedChunks)
	defer close(chunks)
	go func() {
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = to.Write(c.data) // the opposite direction notices a broken connection
		}
		_ = to.Close()
	}()
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{append([]byte(nil), buffer[:n]...), time.Now().Add(delay)}
	}
}
