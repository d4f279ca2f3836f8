# promtool test rules rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 1m

tests:
  - name: healthy
    interval: 1m
    input_series:
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="0.001"}', values: '0+100x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="+Inf"}', values: '0+100x60'}
      - {series: 'latchkit_hold_ttl_ratio_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="0.75"}', values: '0+100x60'}
      - {series: 'latchkit_hold_ttl_ratio_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', values: '0+100x60'}
      - {series: 'latchkit_renewal_slack_ratio_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="0.5"}', values: '0x60'}
      - {series: 'latchkit_renewal_slack_ratio_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', values: '0+10x60'}
      - {series: 'latchkit_renewal_failures_total{job="shop",instance="a",latchkit_backend="redis",error_type="unavailable"}', values: '0x60'}
      - {series: 'latchkit_renewal_stuck_total{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', values: '0x60'}
      - {series: 'latchkit_lost_total{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",latchkit_reason="expired"}', values: '0x60'}
      - {series: 'latchkit_fallback_grants_total{job="shop",instance="a",latchkit_backend="redis",latchkit_reason="open"}', values: '0x60'}
      - {series: 'latchkit_breaker_state{job="shop",instance="a",latchkit_backend="redis",latchkit_state="closed"}', values: '1x60'}
      - {series: 'latchkit_breaker_transitions_total{job="shop",instance="a",latchkit_backend="redis",latchkit_from="closed",latchkit_to="open"}', values: '0x60'}
      - {series: 'latchkit_clock_offset_seconds{job="shop",instance="a",latchkit_backend="redlock",latchkit_node="a:1"}', values: '0.02x60'}
    promql_expr_test:
      - expr: 'count(ALERTS) or vector(0)'
        eval_time: 50m
        exp_samples: [{labels: '{}', value: 0}]
      - expr: 'latchkit:acquire_duration_seconds:p99_5m < 0.001'
        eval_time: 50m
        exp_samples: [{labels: 'latchkit:acquire_duration_seconds:p99_5m{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', value: 0.00099}]

  - name: wait slow
    interval: 1m
    input_series:
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="1"}', values: '0+95x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="2.5"}', values: '0+100x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="+Inf"}', values: '0+100x60'}
    alert_rule_test:
      - {alertname: LatchkitWaitSlow, eval_time: 5m, exp_alerts: []}
      - alertname: LatchkitWaitSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: order}
            exp_annotations:
              summary: 'The p99 time to acquire order on redis is 2.2s in a'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#waits-are-long

  - name: hold near TTL
    interval: 1m
    input_series:
      - {series: 'latchkit_hold_ttl_ratio_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="0.75"}', values: '0+90x60'}
      - {series: 'latchkit_hold_ttl_ratio_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', values: '0+100x60'}
    alert_rule_test:
      - alertname: LatchkitHoldNearTTL
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: order}
            exp_annotations:
              summary: '10% of the locks of order are held longer than three quarters of their TTL by a'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#holds-are-long

  - name: slack under half
    interval: 1m
    input_series:
      - {series: 'latchkit_renewal_slack_ratio_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="0.5"}', values: '0+2x60'}
      - {series: 'latchkit_renewal_slack_ratio_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', values: '0+10x60'}
    alert_rule_test:
      - alertname: LatchkitRenewalSlackLow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: order}
            exp_annotations:
              summary: '20% of the renewals of order by a leave less than half of the TTL'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#renewals-are-late

  - name: Redis is unavailable without a fallback
    interval: 1m
    input_series:
      - {series: 'latchkit_acquire_duration_seconds_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",latchkit_outcome="acquired"}', values: '0+100x10 1000x20'}
      - {series: 'latchkit_acquire_duration_seconds_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",latchkit_outcome="error",error_type="unavailable"}', values: '_x10 1+100x5 501x20'}
    alert_rule_test:
      - {alertname: LatchkitAcquiresFail, eval_time: 10m, exp_alerts: []}
      - alertname: LatchkitAcquiresFail
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, instance: a, latchkit_backend: redis}
            exp_annotations:
              summary: '100% of the acquires by a on redis fail'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-backend-is-unavailable
      - {alertname: LatchkitAcquiresFail, eval_time: 30m, exp_alerts: []}

  - name: renewals fail, and a lock is lost; the first of each counts
    interval: 1m
    input_series:
      - {series: 'latchkit_renewal_failures_total{job="shop",instance="a",latchkit_backend="redis",error_type="unavailable"}', values: '0x10 1 2 3x20'}
      - {series: 'latchkit_lost_total{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",latchkit_reason="unavailable"}', values: '0x12 1x20'}
    alert_rule_test:
      - alertname: LatchkitRenewalsFail
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, error_type: unavailable}
            exp_annotations:
              summary: 'Renewals by a on redis fail (unavailable)'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-backend-is-unavailable
      - {alertname: LatchkitRenewalsFail, eval_time: 30m, exp_alerts: []}
      - {alertname: LatchkitLockLost, eval_time: 12m, exp_alerts: []}
      - alertname: LatchkitLockLost
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, instance: a, latchkit_backend: redis, latchkit_name: order, latchkit_reason: unavailable}
            exp_annotations:
              summary: 'Locks of order were lost while a held them (unavailable)'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#locks-are-lost

  - name: each name is judged separately, and the guide's filter excludes a job
    interval: 1m
    input_series:
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="idempotency",le="1"}', values: '0+10000x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="idempotency",le="2.5"}', values: '0+10000x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="idempotency",le="+Inf"}', values: '0+10000x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="1"}', values: '0+95x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="2.5"}', values: '0+100x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",le="+Inf"}', values: '0+100x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="report",le="1"}', values: '0+0x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="report",le="2.5"}', values: '0+1x60'}
      - {series: 'latchkit_acquire_duration_seconds_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="report",le="+Inf"}', values: '0+1x60'}
      - {series: 'latchkit_hold_ttl_ratio_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="idempotency",le="0.75"}', values: '0+10000x60'}
      - {series: 'latchkit_hold_ttl_ratio_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="idempotency"}', values: '0+10000x60'}
      - {series: 'latchkit_hold_ttl_ratio_bucket{job="shop",instance="a",latchkit_backend="redis",latchkit_name="report",le="0.75"}', values: '0+0x60'}
      - {series: 'latchkit_hold_ttl_ratio_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="report"}', values: '0+1x60'}
    alert_rule_test:
      - alertname: LatchkitWaitSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: order}
            exp_annotations:
              summary: 'The p99 time to acquire order on redis is 2.2s in a'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#waits-are-long
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: report}
            exp_annotations:
              summary: 'The p99 time to acquire report on redis is 2.485s in a'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#waits-are-long
      - alertname: LatchkitHoldNearTTL
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: report}
            exp_annotations:
              summary: '100% of the locks of report are held longer than three quarters of their TTL by a'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#holds-are-long
    promql_expr_test:
      - expr: 'count by (latchkit_name) (latchkit:acquire_duration_seconds:p99_5m{latchkit_name!~"report|jobs"} > 1)'
        eval_time: 20m
        exp_samples: [{labels: '{latchkit_name="order"}', value: 1}]

  - name: errors of all names and types count together
    interval: 1m
    input_series:
      - {series: 'latchkit_acquire_duration_seconds_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",latchkit_outcome="acquired"}', values: '0+92x20'}
      - {series: 'latchkit_acquire_duration_seconds_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",latchkit_outcome="error",error_type="unavailable"}', values: '0+4x20'}
      - {series: 'latchkit_acquire_duration_seconds_count{job="shop",instance="a",latchkit_backend="redis",latchkit_name="idempotency",latchkit_outcome="error",error_type="denied"}', values: '0+4x20'}
    alert_rule_test:
      - alertname: LatchkitAcquiresFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, instance: a, latchkit_backend: redis}
            exp_annotations:
              summary: '8% of the acquires by a on redis fail'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-backend-is-unavailable

  - name: one renewal fails
    interval: 1m
    input_series:
      - {series: 'latchkit_renewal_failures_total{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order",error_type="unavailable"}', values: '0x10 1x20'}
    alert_rule_test:
      - alertname: LatchkitRenewalsFail
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, error_type: unavailable}
            exp_annotations:
              summary: 'Renewals by a on redis fail (unavailable)'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-backend-is-unavailable

  - name: fallback active
    interval: 1m
    input_series:
      - {series: 'latchkit_fallback_grants_total{job="shop",instance="a",latchkit_backend="redis",latchkit_reason="open"}', values: '0x5 7x30'}
    alert_rule_test:
      - alertname: LatchkitFallbackActive
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, instance: a, latchkit_backend: redis, latchkit_reason: open}
            exp_annotations:
              summary: 'a grants locks without redis (open): they exclude callers in that process only'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-fallback-is-active
      - {alertname: LatchkitFallbackActive, eval_time: 20m, exp_alerts: []}

  - name: breaker open, then half-open, then closed
    interval: 1m
    input_series:
      - {series: 'latchkit_breaker_state{job="shop",instance="a",latchkit_backend="redis",latchkit_node="n:1",latchkit_state="closed"}', values: '1x5 0x10 1x10'}
      - {series: 'latchkit_breaker_state{job="shop",instance="b",latchkit_backend="redis",latchkit_node="n:1",latchkit_state="closed"}', values: '1x30'}
    alert_rule_test:
      - alertname: LatchkitBreakerOpen
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, instance: a, latchkit_backend: redis, latchkit_node: 'n:1'}
            exp_annotations:
              summary: 'The breaker of a for redis n:1 is open'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-fallback-is-active
      - {alertname: LatchkitBreakerOpen, eval_time: 20m, exp_alerts: []}

  - name: breaker flapping
    interval: 1m
    input_series:
      - {series: 'latchkit_breaker_transitions_total{job="shop",instance="a",latchkit_backend="redis",latchkit_node="n:1",latchkit_from="closed",latchkit_to="open"}', values: '0x5 1 2 3 4 5 5x30'}
      - {series: 'latchkit_breaker_transitions_total{job="shop",instance="a",latchkit_backend="redis",latchkit_node="n:1",latchkit_from="half-open",latchkit_to="closed"}', values: '0x5 0 1 2 3 4 4x30'}
      # one long outage
      - {series: 'latchkit_breaker_transitions_total{job="shop",instance="b",latchkit_backend="redis",latchkit_node="n:1",latchkit_from="closed",latchkit_to="open"}', values: '0x5 1x30'}
      - {series: 'latchkit_breaker_transitions_total{job="shop",instance="b",latchkit_backend="redis",latchkit_node="n:1",latchkit_from="half-open",latchkit_to="open"}', values: '0x5 0+30x30'}
    alert_rule_test:
      - {alertname: LatchkitBreakerFlapping, eval_time: 6m, exp_alerts: []}
      - alertname: LatchkitBreakerFlapping
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_node: 'n:1'}
            exp_annotations:
              summary: 'The breaker of a for redis n:1 opens repeatedly'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#the-fallback-is-active

  - name: clock off, behind as well as ahead
    interval: 1m
    input_series:
      - {series: 'latchkit_clock_offset_seconds{job="shop",instance="a",latchkit_backend="redlock",latchkit_node="n:1"}', values: '-0.25x30'}
      - {series: 'latchkit_clock_offset_seconds{job="shop",instance="b",latchkit_backend="redlock",latchkit_node="n:2"}', values: '0.09x30'}
    alert_rule_test:
      - alertname: LatchkitClockOff
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redlock, latchkit_node: 'n:1'}
            exp_annotations:
              summary: 'The clock of n:1 is off by 250ms from that of a'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#a-clock-is-off

  - name: a handler hangs for 20 minutes
    interval: 1m
    input_series:
      - {series: 'latchkit_renewal_stuck_total{job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}', values: '0x5 6+6x14 90x20'}
      - {series: 'latchkit_renewal_stuck_total{job="shop",instance="a",latchkit_backend="redis",latchkit_name="jobs"}', values: '0x40'}
    alert_rule_test:
      - {alertname: LatchkitLockStuck, eval_time: 5m, exp_alerts: []}
      - alertname: LatchkitLockStuck
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a, latchkit_backend: redis, latchkit_name: order}
            exp_annotations:
              summary: 'A request of a has held a lock of order for over five minutes'
              runbook_url: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#a-lock-is-stuck
      - {alertname: LatchkitLockStuck, eval_time: 26m, exp_alerts: []}
    promql_expr_test:
      - expr: 'count_over_time(ALERTS{alertname="LatchkitLockStuck",alertstate="firing"}[14m30s])'
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="LatchkitLockStuck",alertstate="firing",severity="warning",job="shop",instance="a",latchkit_backend="redis",latchkit_name="order"}'
            value: 15
