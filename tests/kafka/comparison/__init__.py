"""Compares the port with Kafka, for tests/cluster/test_kafka_oracle.py.

    schemas, broker         Kafka's layouts, and a real broker
    layouts                 compares the port's table with these layouts
    pair, replies           send one request to both servers, and compare their replies
    sequence                the base of those in records, admin, groups, transactions, rights,
                            quotas
    logins                  compares the exchanges of SASL
    matrix                  compares every API under many sets of ACLs
    accepted                reads differences.txt
"""
