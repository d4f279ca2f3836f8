package otellock

// The tests of spans and metrics are in tests/otellock, because they need the OpenTelemetry SDK, which
// the root module must not require. `make quick PKG=otellock` runs both packages.
