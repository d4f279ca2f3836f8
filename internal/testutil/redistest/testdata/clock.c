// Preloaded into redis-server, this library changes its wall clock. ../clock.go compiles it.
//
// libfaketime does not serve, because Debian's Redis 8 crashes or hangs with it. It also replaces
// clock_gettime, which Redis's allocator, jemalloc, calls as it starts. This library replaces only
// gettimeofday and time, so the monotonic clock is unchanged, as when NTP sets the time.

#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define MICROS_PER_SECOND INT64_C(1000000)

// setting has the layout of clockSetting in ../clock.go.
struct setting {
	int64_t offset_micros;
	double speed;
};

// read_setting reads the file on every call, so that a change applies at once.
static struct setting read_setting(void) {
	const char *path = getenv("LATCHKIT_CLOCK_FILE");
	int file = path ? open(path, O_RDONLY) : -1;

	struct setting setting;
	if (file < 0 || read(file, &setting, sizeof setting) != sizeof setting) {
		fputs("redistest: cannot read the file that LATCHKIT_CLOCK_FILE names\n", stderr);
		_exit(1); // not abort, because Redis's crash report reads the clock
	}
	close(file);
	return setting;
}

static int64_t fake_micros(void) {
	struct timespec real;
	clock_gettime(CLOCK_REALTIME, &real);
	int64_t now = real.tv_sec * MICROS_PER_SECOND + real.tv_nsec / 1000;

	// Redis first reads the clock before it starts any thread.
	static int64_t start;
	if (!start) start = now;

	struct setting setting = read_setting();
	return start + (int64_t)((now - start) * setting.speed) + setting.offset_micros;
}

int gettimeofday(struct timeval *now, void *zone) {
	int64_t micros = fake_micros();
	*now = (struct timeval){micros / MICROS_PER_SECOND, micros % MICROS_PER_SECOND};
	if (zone) *(struct timezone *)zone = (struct timezone){0};
	return 0;
}

time_t time(time_t *out) {
	time_t now = fake_micros() / MICROS_PER_SECOND;
	if (out) *out = now;
	return now;
}
