# `keepmq serve --help` lists every key. After a change:
#   keepmq serve --check --config /etc/keepmq/keepmq.yaml && systemctl restart keepmq

data: /var/lib/keepmq/data

# The name that devices and browsers use. Set it before you roll out devices.
#domain: mq.example.com

#mqtt: {listen: ":8883"}
#https: {listen: ":8443"}
