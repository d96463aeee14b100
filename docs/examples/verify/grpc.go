//go:build ignore

package main

import (
	"context"
	"strings"

	"github.com/golang-jwt/jwt/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// requireToken returns interceptors for unary and streaming calls. Pass it the function from
// keyfunc.go, as in grpc.NewServer(requireToken(verify)...).
func requireToken(verify func(token string) (jwt.MapClaims, error)) []grpc.ServerOption {
	check := func(ctx context.Context) error {
		headers := metadata.ValueFromIncomingContext(ctx, "authorization")
		if len(headers) != 1 {
			return status.Error(codes.Unauthenticated, "exactly one access token is required")
		}
		if _, err := verify(strings.TrimPrefix(headers[0], "Bearer ")); err != nil {
			return status.Error(codes.Unauthenticated, err.Error())
		}
		return nil
	}
	unary := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if err := check(ctx); err != nil {
			return nil, err
		}
		return handle(ctx, request)
	}
	streaming := func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		if err := check(stream.Context()); err != nil {
			return err
		}
		return handle(server, stream)
	}
	return []grpc.ServerOption{grpc.UnaryInterceptor(unary), grpc.StreamInterceptor(streaming)}
}
