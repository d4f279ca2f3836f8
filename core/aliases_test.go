package core_test

type bent = hookedBackend
