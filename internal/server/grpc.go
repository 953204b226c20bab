package server

import (
	"net"

	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/api/web"
	"github.com/keelson-db/keelson/internal/config"
)

// grpcServer is the gRPC transport for clients: package grpchttp2 or gRPC's own server.
type grpcServer interface {
	grpc.ServiceRegistrar
	Serve(net.Listener) error
	GracefulStop()
	Stop()
}

// newGRPC returns the configured transport. Only gRPC's own server supports tracing.
func newGRPC(c *config.Config, deps rpc.Deps, services *rpc.Services) grpcServer {
	if c.GRPCTransport == config.TransportGRPC || deps.Stats != nil {
		return grpc.NewServer(append(rpc.ServerOptions(deps), grpc.Creds(web.Credentials()))...)
	}
	o := rpc.TransportOptions(deps)
	o.Credentials, o.Admit = web.Credentials(), services.Admit
	return grpchttp2.NewServer(o)
}
