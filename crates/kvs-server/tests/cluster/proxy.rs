//! Lets a test act between a client and a node.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;

/// Forwards a client's connection to `node` until it closes. `inspect` sees what the client sends before the node does.
pub(crate) fn forward(mut client: TcpStream, node: SocketAddr, mut inspect: impl FnMut(&[u8])) {
    let mut server = TcpStream::connect(node).unwrap();
    let (mut from, mut to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
    thread::spawn(move || io::copy(&mut from, &mut to));
    let mut request = [0; 1_024];
    while let Ok(length @ 1..) = client.read(&mut request) {
        inspect(&request[..length]);
        server.write_all(&request[..length]).unwrap();
    }
}
