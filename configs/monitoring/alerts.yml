# Alerts for Prometheus: `rule_files: [alerts.yml]`. What each means and what to do: docs/operating/monitoring.md.
# SubletGasLow needs the token of the metrics, as all of sublet_wallet_….
groups:
  - name: sublet
    rules:
      - alert: SubletOffline
        expr: 'time() - sublet_chain_head_seen_timestamp_seconds > 120'
        labels: { severity: critical }
        annotations: { summary: 'no new block for two minutes' }
      - alert: SubletRpcAway
        expr: 'sublet_chain_healthy == 0'
        for: 2m
        labels: { severity: critical }
        annotations: { summary: 'the RPC does not answer' }
      - alert: SubletEventsLate
        expr: 'sublet_chain_head_timestamp_seconds - sublet_chain_watched_timestamp_seconds > 300'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'events of the chain are processed five minutes late' }
      - alert: SubletNoPeers
        expr: 'sublet_peers_subscribed == 0'
        for: 10m
        labels: { severity: warning }
        annotations: { summary: 'no peer follows the same order book' }
      - alert: SubletGasLow
        expr: 'sublet_wallet_gas_native < 0.01'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'the key that sends transactions has little gas' }
      - alert: SubletGasMissing
        expr: 'increase(sublet_transactions_total{result="gas_money"}[10m]) > 0'
        labels: { severity: critical }
        annotations: { summary: 'a transaction could not be paid for' }
      - alert: SubletKeyUsedElsewhere
        expr: 'increase(sublet_transactions_total{result="superseded"}[1h]) > 0'
        labels: { severity: critical }
        annotations: { summary: 'another program sends transactions with this node''s key' }
      - alert: SubletMachinesDoNotStart
        expr: 'increase(sublet_engine_steps_total{engine="provider",step="provision",result="failed"}[15m]) > 3'
        labels: { severity: critical }
        annotations: { summary: 'machines that are paid for do not start' }
      - alert: SubletPayNotCollected
        expr: 'sum without (step) (increase(sublet_engine_steps_total{engine="provider",step=~"claim|finish",result="failed"}[1h])) > 3'
        labels: { severity: warning }
        annotations: { summary: 'pay of leases cannot be collected' }
      - alert: SubletBondTooSmall
        expr: 'increase(sublet_asks_total{result="provider_funds"}[1h]) > 0'
        labels: { severity: warning }
        annotations: { summary: 'buyers were declined because the free balance does not cover the bond' }
      - alert: SubletLeasesLost
        expr: 'sum without (reason) (increase(sublet_leases_ended_total{role="provider",reason=~"aborted|rejected|provider_closed"}[1h])) > 0'
        labels: { severity: warning }
        annotations: { summary: 'a lease ended at this provider''s cost' }
      - alert: SubletLeaseEnding
        expr: 'sublet_leases_ending > 0'
        labels: { severity: info }
        annotations: { summary: 'the funds of a rented machine end soon' }
      - alert: SubletDiskFull
        expr: 'sublet_disk_free_bytes < 0.05 * sublet_disk_size_bytes'
        for: 5m
        labels: { severity: critical }
        annotations: { summary: 'less than a twentieth of a disk is free' }
      - alert: SubletGossipLate
        expr: 'sublet_gossip_longest_validation_seconds > sublet_gossip_history_seconds'
        labels: { severity: warning }
        annotations: { summary: 'orders are judged too late to be forwarded' }
      - alert: SubletBookTooSmall
        expr: 'increase(sublet_book_refused_full_total[10m]) + sum without (kind) (increase(sublet_book_evicted_total[10m])) > 100'
        labels: { severity: warning }
        annotations: { summary: 'the order book is full: raise market.max_orders' }
      - alert: SubletOverload
        expr: 'sum without (result) (increase(sublet_gossip_orders_total{result=~"shed|unanswered"}[10m])) > 100'
        labels: { severity: warning }
        annotations: { summary: 'gossip is dropped because there is too much' }
      - alert: SubletCrowded
        expr: 'increase(sublet_http_connections_dropped_total[10m]) > 100'
        labels: { severity: warning }
        annotations: { summary: 'somebody opens more HTTP connections than a listener takes' }
      - alert: SubletRestarts
        expr: 'changes(process_start_time_seconds[1h]) > 2 and on (job, instance) sublet_build_info'
        labels: { severity: warning }
        annotations: { summary: 'the node was started several times within an hour' }
