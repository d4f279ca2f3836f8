package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// connection holds the flags that say how to reach Redis.
type connection struct {
	address           string
	cert, key, caCert string // file names
}

func (c *connection) addFlags(flags *flag.FlagSet) {
	// $REDIS_URL is not the flag's default, because the usage text would print its password.
	flags.StringVar(&c.address, "redis", "", "`host:port` or a redis:// or rediss:// URL (default $REDIS_URL, then localhost:6379)")
	flags.StringVar(&c.cert, "cert", "", "PEM `file` with a TLS client certificate; turns on TLS")
	flags.StringVar(&c.key, "key", "", "PEM `file` with the private key of -cert (default: the -cert file)")
	flags.StringVar(&c.caCert, "cacert", "", "PEM `file` with the authorities that may sign the server's certificate; turns on TLS")
}

// commandLine returns the flags as a hint repeats them. It leaves out an address with a password.
func (c connection) commandLine() (line string) {
	if strings.Contains(c.address, "@") {
		c.address = ""
	}
	for _, f := range [][2]string{{"-redis", c.address}, {"-cert", c.cert}, {"-key", c.key}, {"-cacert", c.caCert}} {
		if f[1] != "" {
			line += f[0] + " " + shellQuote(f[1]) + " "
		}
	}
	return line
}

func (c connection) options() (*redis.Options, error) {
	address := cmp.Or(c.address, os.Getenv("REDIS_URL"), "localhost:6379")
	options := &redis.Options{Addr: address}
	if strings.ContainsAny(address, "/@") {
		var err error
		if options, err = redis.ParseURL(address); err != nil {
			return nil, errors.New("-redis: not a valid Redis URL") // The parser's error may contain the password.
		}
	}

	options.DialTimeout, options.DialerRetries = 5*time.Second, 1 // The default is five attempts.
	options.DisableIdentity = true                                // It costs each connection a round trip.
	return options, c.configureTLS(options)
}

func (c connection) configureTLS(options *redis.Options) error {
	switch {
	case c.cert == "" && c.key != "":
		return errors.New("-key requires -cert")
	case c.cert == "" && c.caCert == "":
		return nil
	case options.TLSConfig == nil:
		options.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}

	if c.cert != "" {
		certificate, err := tls.LoadX509KeyPair(c.cert, cmp.Or(c.key, c.cert))
		if err != nil {
			return fmt.Errorf("-cert and -key: %w", err)
		}
		options.TLSConfig.Certificates = []tls.Certificate{certificate}
	}

	if c.caCert != "" {
		authorities, err := os.ReadFile(c.caCert)
		if err != nil {
			return fmt.Errorf("-cacert: %w", err)
		}
		options.TLSConfig.RootCAs = x509.NewCertPool()
		if !options.TLSConfig.RootCAs.AppendCertsFromPEM(authorities) {
			return fmt.Errorf("-cacert: %s contains no PEM certificate", c.caCert)
		}
	}
	return nil
}

// connect returns a client for the server, or for its whole Cluster if it is part of one.
func connect(ctx context.Context, options *redis.Options) (redis.UniversalClient, error) {
	client := redis.NewClient(options)
	if err := client.Ping(ctx).Err(); err != nil {
		client.Close()
		return nil, fmt.Errorf("cannot connect to Redis at %s: %w%s", options.Addr, err, tlsAdvice(options, err))
	}

	if info, err := client.Info(ctx, "server").Result(); err == nil && strings.Contains(info, "_mode:sentinel") {
		client.Close()
		return nil, fmt.Errorf("%s is a Sentinel; find the master with redis-cli SENTINEL get-master-addr-by-name NAME", options.Addr)
	}
	if info, err := client.Info(ctx, "cluster").Result(); err != nil || !strings.Contains(info, "cluster_enabled:1") {
		return client, nil //nolint:nilerr // A user without the right to INFO gets a single server.
	}

	client.Close()
	return redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{options.Addr}, Username: options.Username, Password: options.Password,
		TLSConfig: options.TLSConfig, DisableIdentity: true,
	}), nil
}

// tlsAdvice names the flag that may fix a failed connection.
func tlsAdvice(options *redis.Options, err error) string {
	var unknownAuthority x509.UnknownAuthorityError
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	switch {
	case options.TLSConfig == nil && isClosed:
		return "; if the server requires TLS, pass -redis rediss://" + options.Addr
	case options.TLSConfig == nil:
		return ""
	case errors.As(err, &unknownAuthority):
		return "; pass the server's certificate authority with -cacert"
	case len(options.TLSConfig.Certificates) == 0 && (isClosed || strings.Contains(err.Error(), "remote error: tls")):
		return "; if the server requires a client certificate, pass -cert and -key"
	default:
		return ""
	}
}
