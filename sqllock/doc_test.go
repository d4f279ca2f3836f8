package sqllock

// The tests that need a database are in tests/sqllock, because the root module must not require its
// driver. `make quick PKG=sqllock` runs both packages.
